using System.Diagnostics.Tracing;
using Microsoft.Diagnostics.NETCore.Client;

namespace Chorus.Common.Hosting;

/// <summary>Copies events of this process's runtime to a stream, in the format of dotnet-trace (.nettrace).</summary>
internal sealed class RuntimeTrace : IDisposable
{
    private const string Runtime = "Microsoft-Windows-DotNETRuntime";
    private const long DefaultKeywords = 0x14c14fccbd;
    private const long LoaderKeyword = 0x8;
    private const int BufferMb = 256;
    // At the end of a trace the runtime lists all compiled methods, which can take a minute on an overloaded machine.
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private readonly EventPipeSession _session;
    private readonly Thread _copier;
    private volatile Exception? _copyError;

    private RuntimeTrace(Stream target, params EventPipeProvider[] providers)
    {
        try
        {
            _session = new DiagnosticsClient(Environment.ProcessId)
                .StartEventPipeSession(providers, requestRundown: true, circularBufferMB: BufferMb);
        }
        catch (Exception error) when (error is DiagnosticsClientException or TimeoutException or IOException)
        {
            throw Unreachable(error.Message);
        }
        _copier = new Thread(() => Copy(target)) { IsBackground = true, Name = "cpuprofile" };
        _copier.Start();
    }

    /// <summary>Starts the trace that dotnet-trace takes by default.</summary>
    /// <exception cref="ChorusException">The runtime's diagnostics cannot be reached.</exception>
    public static RuntimeTrace Start(Stream target) => new(
        target, new EventPipeProvider("Microsoft-DotNETCore-SampleProfiler", EventLevel.Informational),
        new EventPipeProvider(Runtime, EventLevel.Informational, DefaultKeywords));

    /// <summary>Fails now if <see cref="ListMethods"/> would fail at the end of a long experiment.</summary>
    /// <exception cref="ChorusException">The runtime's diagnostics cannot be reached.</exception>
    public static void CheckReachable()
    {
        try
        {
            new DiagnosticsClient(Environment.ProcessId).GetProcessEnvironment();
        }
        catch (Exception error) when (error is DiagnosticsClientException or TimeoutException or IOException)
        {
            throw Unreachable(error.Message);
        }
    }

    /// <summary>Has the portable runtime list its methods, which it does at the end of any trace.</summary>
    /// <exception cref="ChorusException">The runtime's diagnostics cannot be reached.</exception>
    /// <exception cref="IOException">The list is not complete.</exception>
    public static List<CompiledMethod> ListMethods()
    {
        var events = new MemoryStream();
        using var trace = new RuntimeTrace(events, new EventPipeProvider(Runtime, EventLevel.Critical, LoaderKeyword));
        trace.Complete();
        return RundownReader.Read(events);
    }

    /// <summary>Ends the trace, and waits until the stream has all of it.</summary>
    /// <exception cref="IOException">It is not complete.</exception>
    public void Complete()
    {
        try
        {
            using var deadline = new CancellationTokenSource(Patience);
            _session.StopAsync(deadline.Token).GetAwaiter().GetResult();
        }
        catch (Exception error)
            when (error is DiagnosticsClientException or TimeoutException or OperationCanceledException)
        {
            throw new IOException((_copyError ?? error).Message, error);
        }
        if (!_copier.Join(Patience))
            throw new IOException("writing the trace timed out");
        if (_copyError is { } copyError)
            throw new IOException(copyError.Message, copyError);
    }

    public void Dispose() => _session.Dispose();

    private static ChorusException Unreachable(string why) => ChorusException.Failed(
        "profile", $"-cpuprofile: the runtime's diagnostics cannot be reached: {why}",
        "Unset DOTNET_EnableDiagnostics, and check that the temporary folder can be written");

    private void Copy(Stream target)
    {
        try
        {
            _session.EventStream.CopyTo(target);
        }
        catch (Exception error)
        {
            _copyError = error;
            // The runtime would otherwise wait for a reader, also when it is asked to end the trace.
            _session.Dispose();
        }
    }
}
