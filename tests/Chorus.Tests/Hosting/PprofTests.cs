using System.Globalization;
using System.IO.Compression;
using System.Runtime.CompilerServices;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Hosting.Pprof;
using Chorus.Tests.Log;

namespace Chorus.Tests.Hosting;

/// <summary>What the profiles hold. That pprof itself reads them is checked by tests/Packages/test-profiles.</summary>
[Collection(nameof(MeasuringAlone))]
public sealed class PprofTests : IDisposable
{
    private const ulong Top = 0x7000;

    private readonly TemporaryDirectory _folder = new();

    private string Cpu => PathOf("cpu.prof");

    private string Heap => PathOf("heap.pb.gz");

    public void Dispose() => _folder.Dispose();

    [LinuxFact]
    public void The_CPU_profile_names_the_method_that_computes_and_not_the_one_that_waits()
    {
        const long BurnedNanos = 500_000_000;
        using var done = new ManualResetEventSlim();
        var sleeper = new Thread(() => AwaitBurning(done));
        sleeper.Start();
        using (Profiler.Start(Cpu, null))
            Burn(BurnedNanos, () => Thread.SpinWait(10_000));
        done.Set();
        sleeper.Join();

        Assert.InRange(Under(Cpu, $"{GetType()}.{nameof(Burn)}"), BurnedNanos / 4, 2 * BurnedNanos);
        Assert.InRange(Under(Cpu, $"{GetType()}.{nameof(AwaitBurning)}"), 0, CpuSampler.PeriodNanos);
    }

    [LinuxFact]
    public void No_sample_interrupts_the_handler_of_a_null_reference_but_the_time_is_counted()
    {
        const long BurnedNanos = 500_000_000;
        string? nothing = null;
        void Fault() => Assert.Throws<NullReferenceException>(() => nothing!.Length);
        void Run()
        {
            using (Profiler.Start(Cpu, null))
                Burn(BurnedNanos, Fault);
        }
        var thread = new Thread(Run) { Name = "faulting" };
        thread.Start();
        thread.Join();

        Assert.InRange(Under(Cpu, "[not sampled: faulting]"), BurnedNanos / 2, 2 * BurnedNanos);
    }

    [LinuxFact]
    public async Task A_server_names_the_owners_of_its_heap_and_survives_a_stray_signal()
    {
        File.WriteAllBytes(Heap, new byte[100_000]);
        using var server = new Fixtures.ReplicaProcess("a", PathOf("a"));
        server.Start("-preload", "20000,1000", "-logfolder", PathOf("log"), "-cpuprofile", Cpu, "-memprofile", Heap);
        using (var client = new ChorusClient(Waiting.PatientOptions(server.Client)))
            Assert.True((await new KvClient(client).SetAsync("key"u8.ToArray(), new byte[1])).IsSuccess);
        server.Signal("PROF");
        server.Signal("TERM");

        Assert.Equal(0, server.AwaitExit());
        Assert.InRange(new FileInfo(Heap).Length, 1, 10_000);
        Assert.InRange(Under(Heap, "keys"), 20_000_000, 45_000_000);
        Assert.True(Under(Heap, "log buffers") > 0);
        Assert.InRange(Under(Heap, "other"), 1, Under(Heap, "keys"));
        Assert.True(Under(Cpu, "Chorus.Common.Hosting.ReplicaHost.Run") > 0);
    }

    [Theory]
    [InlineData("cpu.prof", "heap.prof")]
    [InlineData("cpu.nettrace", "heap.txt")]
    public void A_start_that_fails_leaves_the_files_as_they_were(string cpu, string heap)
    {
        File.WriteAllText(PathOf(cpu), "earlier");
        // Its data directory is a file.
        using var server = new Fixtures.ReplicaProcess("a", PathOf(cpu));
        server.Start("-cpuprofile", PathOf(cpu), "-memprofile", PathOf(heap));

        Assert.NotEqual(0, server.AwaitExit());
        Assert.Equal("earlier", File.ReadAllText(Assert.Single(Directory.GetFiles(_folder.Path))));
    }

    [LinuxTheory]
    [InlineData("cpu.prof")]
    [InlineData("./cpu.prof")]
    [InlineData("link")]
    public void Two_names_of_one_file_are_refused(string other)
    {
        File.WriteAllText(Cpu, "earlier");
        File.CreateSymbolicLink(PathOf("link"), Cpu);

        var error = Assert.Throws<ChorusException>(() => Profiler.Start(Cpu, PathOf(other)));
        Assert.Equal(ExitCodes.Usage, error.ExitCode);
        Assert.Equal("earlier", File.ReadAllText(Cpu));
    }

    [LinuxFact]
    public void A_full_disk_is_reported_and_does_not_cost_the_other_profile()
    {
        File.CreateSymbolicLink(Cpu, "/dev/full");

        var error = Assert.Throws<ChorusException>(Profiler.Start(Cpu, Heap).Dispose);
        Assert.StartsWith($"-cpuprofile: {Cpu} is not complete", error.Message, StringComparison.Ordinal);
        Assert.True(Under(Heap, "other") > 0);
    }

    [Theory]
    [InlineData(Top + 16)]
    [InlineData(42)]
    public void Callers_are_found_from_the_frame_pointer_or_from_its_saved_value(ulong framePointer)
    {
        ulong[] words = [7, Top + 16, Top + 32, 101, Top + 48, 201, 0, 301];
        Assert.Equal([5, 100, 200, 300], new StackCopy(words, Top).Unwind(5, framePointer));
    }

    [Fact]
    public void Any_contents_of_a_stack_give_at_most_the_frames_that_fit_into_it()
    {
        var random = new Random(1);
        for (int run = 0; run < 5000; run++)
        {
            ulong[] words = [.. Enumerable.Range(0, random.Next(24)).Select(_ => NearTop())];
            Assert.InRange(new StackCopy(words, Top).Unwind(5, NearTop()).Length, 1, 1 + (words.Length / 2));
        }

        ulong NearTop() => Top - 16 + (4 * (ulong)random.Next(60));
    }

    [MethodImpl(MethodImplOptions.NoInlining | MethodImplOptions.NoOptimization)]
    private static void AwaitBurning(ManualResetEventSlim done) => done.Wait();

    [MethodImpl(MethodImplOptions.NoInlining | MethodImplOptions.NoOptimization)]
    private static void Burn(long nanos, Action work)
    {
        string self = new DirectoryInfo("/proc/thread-self").LinkTarget!;
        int thread = int.Parse(Path.GetFileName(self), CultureInfo.InvariantCulture);
        long? end = LibCProfiling.CpuNanosOf(thread) + nanos;
        while (LibCProfiling.CpuNanosOf(thread) < end)
            work();
    }

    /// <summary>The sum of the samples that have a name in their stack.</summary>
    private static long Under(string path, string name)
    {
        using var stream = new GZipStream(File.OpenRead(path), CompressionMode.Decompress);
        Profile profile = Profile.Parser.ParseFrom(stream);
        ulong id = profile.Function.SingleOrDefault(one => profile.StringTable[(int)one.Name] == name)?.Id ?? 0;
        return profile.Sample.Where(sample => sample.LocationId.Contains(id)).Sum(sample => sample.Value[0]);
    }

    private string PathOf(string name) => Path.Combine(_folder.Path, name);
}
