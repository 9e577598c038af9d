using System.Runtime.CompilerServices;

namespace Chorus.Common.Hosting;

/// <summary>
/// What <c>-cpuprofile</c> and <c>-memprofile</c> ask for: a profile of where the process spends its time, and one of
/// its heap, both written when this is disposed.
/// </summary>
internal sealed class Profiler : IDisposable
{
    private ProfileFile? _cpuFile;
    private ProfileFile? _memoryFile;
    private ICpuRecording? _recording;
    private PprofWriter? _heap;
    private bool _isConfirmed;
    private bool _isDisposed;

    private Profiler()
    {
    }

    /// <summary>Starts profiling. A file whose name ends in .prof, .pprof or .pb.gz gets pprof's format.</summary>
    /// <param name="cpuPath">Where the CPU profile goes, with other names for dotnet-trace; null: none.</param>
    /// <param name="memoryPath">Where the heap profile goes, with other names as text; null: none.</param>
    /// <exception cref="ChorusException">A file cannot be written, both name one file, or the runtime allows no
    /// profiling.</exception>
    public static Profiler Start(string? cpuPath, string? memoryPath)
    {
        Profiler profiler = StartTentatively(cpuPath, memoryPath);
        profiler.Confirm();
        return profiler;
    }

    /// <summary>
    /// The same, but nothing is written without <see cref="Confirm"/>. So a program whose start fails leaves the
    /// profiles of its last run alone.
    /// </summary>
    internal static Profiler StartTentatively(string? cpuPath, string? memoryPath)
    {
        // Two different names of one file fail at its lock.
        if (cpuPath is not null && cpuPath == memoryPath && !ProfileFile.IsDevice(cpuPath))
        {
            throw ChorusException.Usage(
                $"-cpuprofile and -memprofile both name {cpuPath}",
                "Name two files, as in -cpuprofile=cpu.prof -memprofile=heap.prof");
        }
        var profiler = new Profiler();
        try
        {
            profiler.Open(cpuPath, memoryPath);
            return profiler;
        }
        catch
        {
            profiler.Dispose();
            throw;
        }
    }

    /// <summary>Notes that the program has begun its work, so that its profiles are wanted.</summary>
    internal void Confirm() => _isConfirmed = true;

    /// <summary>Takes the heap profile now, because these owners will be gone when it is written.</summary>
    internal void MeasureHeap(IEnumerable<MemoryOwner> owners)
    {
        if (_memoryFile is { IsPprof: true })
            _heap = HeapProfile.Measure(owners);
    }

    /// <summary>Ends profiling and completes the files.</summary>
    public void Dispose()
    {
        if (_isDisposed)
            return;
        _isDisposed = true;
        using (_cpuFile)
        using (_memoryFile)
        using (_recording)
        {
            if (_isConfirmed)
                Write();
        }
    }

    private void Open(string? cpuPath, string? memoryPath)
    {
        if (memoryPath is not null)
            _memoryFile = new ProfileFile("-memprofile", memoryPath);
        if (cpuPath is null)
            return;
        _cpuFile = new ProfileFile("-cpuprofile", cpuPath);
        _recording = StartRecording(_cpuFile);
    }

    private static ICpuRecording StartRecording(ProfileFile file)
    {
        if (file.IsPprof && CpuSampler.IsSupported)
            return new PprofRecording();
        if (file.IsPprof)
        {
            Console.Error.WriteLine(
                "warning: -cpuprofile: a profile for pprof needs Linux on x64 or arm64; this one is for dotnet-trace");
        }
        else if (!RuntimeFeature.IsDynamicCodeCompiled)
        {
            Console.Error.WriteLine(
                "warning: -cpuprofile: the trace of a native program has the runtime's events but no CPU samples; "
                + "for those, name a file that ends in .prof");
        }
        return new NettraceRecording(file.OpenSpool());
    }

    private void Write()
    {
        try
        {
            _recording?.WriteTo(_cpuFile!);
        }
        finally
        {
            _memoryFile?.Replace(_memoryFile.IsPprof ? (_heap ?? HeapProfile.Measure([])).WriteTo : HeapReport.WriteTo);
        }
    }
}
