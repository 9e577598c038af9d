using System.Runtime.InteropServices;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Recovery;

/// <summary>Puts a recovery together and runs it.</summary>
internal static class RecoveryProcess
{
    /// <summary>Recovers and prints the result.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(RecoveryOptions options, CancellationToken stop)
    {
        // It has nothing to reload, so SIGHUP stops it in order, and it removes its temporary files.
        using PosixSignalRegistration? hangUp = StopSignals.OfProcess is { } signals && !OperatingSystem.IsWindows()
            ? PosixSignalRegistration.Create(PosixSignal.SIGHUP, context =>
            {
                context.Cancel = true;
                signals.Stop("SIGHUP");
            })
            : null;
        return Run(options, Console.Out, stop);
    }

    internal static int Run(RecoveryOptions options, TextWriter output, CancellationToken stop)
    {
        using Profiler profiler = Profiler.StartTentatively(options.CpuProfile, options.MemoryProfile);
        options = options with
        {
            Started = profiler.Confirm,
            Installed = store =>
            {
                profiler.MeasureHeap(MemoryOwner.Of(store));
                GC.KeepAlive(store);
            },
        };
        List<RecoveryResult> results = options.LogFolder is { } path
            ? [FileRecovery.Run(path, options, stop)]
            : OverNetwork(options, stop);
        output.WriteLine(options.Shards ? RecoveryReport.OfStore(results, options)
            : options.Json ? RecoveryReport.Json(results[0], options)
            : RecoveryReport.Text(results[0], options));
        if (results[0].Coverage is { Holes: [var hole, ..] })
        {
            throw new ChorusException(
                ExitCodes.CheckFailed, "incomplete_log", $"-logfolder: the log is incomplete: {hole.Sentence}",
                "Name the file of another replica, or recover from a Logger or a replica with -recov");
        }
        int code = results.Max(ExitCodeOf);
        if (code == ExitCodes.Ok && options.Compares
            && results.Find(result => result is { IsEqual: null, IsCustom: false }) is { } unverified)
            throw NotCompared(unverified, options);
        return code;
    }

    private static ChorusException NotCompared(RecoveryResult result, RecoveryOptions options)
    {
        string cure = "Start a replica, and run this again";
        if (options.LogFolder is not null)
            cure = "Run it again while the cluster is idle. To install the file without a comparison, omit -servers";
        else if (!options.Shards)
            cure += $". To recover without a comparison, add -to {result.Last}";
        return new(
            ExitCodes.CheckFailed, "not_compared", $"the state was not compared, because {result.Comparison.WhyNot}",
            cure);
    }

    private static List<RecoveryResult> OverNetwork(RecoveryOptions options, CancellationToken stop)
    {
        using var context = new ZmqContext();
        var progress = new RecoveryProgress(options.Quiet ? null : Console.Error, !Console.IsErrorRedirected);
        return options.Shards
            ? StoreRecovery.Run(context, options, progress, stop)
            : [new RecoveryRun(options, progress, stop).Run(context)];
    }

    internal static int ExitCodeOf(RecoveryResult result) =>
        result.IsEqual == false ? ExitCodes.CheckFailed : ExitCodes.Ok;
}
