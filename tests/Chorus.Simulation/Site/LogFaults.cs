using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>Keeps the log of a Logger from supplying the messages that its stream refers to.</summary>
/// <remarks>The link is wide meanwhile, so the messages must keep up, and only the log is to blame if not.</remarks>
/// <param name="cluster">Its replicas and Loggers keep little of their logs.</param>
/// <param name="load">Runs.</param>
/// <param name="tap">Sees the link.</param>
/// <param name="watches">Those of the Loggers behind the link. The first one copies over it.</param>
/// <param name="pass">Lets time pass.</param>
internal sealed class LogFaults(Cluster cluster, SiteLoad load, MessageTap tap, SiteWatch[] watches, Action<long> pass)
{
    private const long Second = 1_000_000;
    private const long StepMicros = Second / 4;

    // A Logger waits ten seconds for a log that stands still, and the next one in a chain may then do so too.
    private const long StandstillMicros = 25 * Second;

    // Longer than the pause after as many failures as one run has.
    private const long ResumeMicros = 300 * Second;

    private readonly SimulationContext _context = cluster.Context;
    private readonly SeededRandom _random = cluster.Context.Run.Random("faults of logs");

    private SimulatedLogger First => watches[0].Logger;

    /// <summary>Causes one fault and ends it. Afterwards, messages cross the link once again.</summary>
    public void Cause()
    {
        Action cause = _random.Pick<Action>([
            SlowLog, HangLog, SilenceFeeds, LeaveGap, CutLog, SpoilReferences, SpoilReferences, SpoilOneReference]);
        _context.Trace.Add("", cause.Method.Name);
        cause();
        AwaitMessages("messages follow a log that has failed", 2 * StandstillMicros);
        Await("references return", ResumeMicros, CrossOnce);
    }

    private void SlowLog()
    {
        long failures = watches[0].ReferenceFailures;
        long bytes = tap.BatchBytesTotal;
        First.Pace.SyncMicros = Second / 2;
        load.Burst(200_000, isTrimmed: false);
        pass(15 * Second);
        AwaitMessages("messages follow a log that lags", StandstillMicros);
        First.Pace.SyncMicros = new DiskPace().SyncMicros;
        if (watches[0].ReferenceFailures > failures)
            Fail("a log that advances is waited for", $"{First.Name} has asked for bytes");
        if (tap.BatchBytesTotal - bytes > 100_000)
            Fail("a log that advances is waited for", $"{tap.BatchBytesTotal - bytes} bytes have crossed twice");
    }

    // Only the thread of the log hangs.
    private void HangLog()
    {
        long endMicros = _context.Events.Now + StandstillMicros + (10 * Second);
        _random.Pick(watches).Logger.HangDisk(endMicros - _context.Events.Now);
        pass(3 * Second);
        AwaitMessages("messages do not wait for a log that stands still", StandstillMicros);
        pass(endMicros - _context.Events.Now);
    }

    private void SilenceFeeds()
    {
        // Otherwise it would follow one of them.
        SimulatedLogger[] others = [.. cluster.Loggers.Where(logger => logger != First)];
        Array.ForEach(others, logger => logger.Kill());
        tap.DropsFeeds = true;
        pass(15 * Second);
        SiteWatch.Position end = SiteWatch.EndOf(_context);
        Await("an open stream goes on without the feeds", StandstillMicros, () => watches[0].HasMessages(end));
        tap.DropsFeeds = false;
        Array.ForEach(others, logger => logger.Start());
    }

    // Later pieces of the same partition wait behind the one that fails.
    private void SpoilOneReference()
    {
        // Failures of the last minute would lengthen the pause.
        pass(watches[0].ReferenceFailures > 0 ? 65 * Second : 0);
        First.Pace.SyncMicros = Second / 2;
        pass(5 * Second);
        tap.Spoil = reference =>
        {
            reference.BytesToEnd++;
            tap.Spoil = null;
        };
        pass(30 * Second);
        if (!CrossOnce() || !CrossOnce() || !CrossOnce())
            Fail("one failed reference costs only a few bytes", "messages still cross the link twice");
        First.Pace.SyncMicros = new DiskPace().SyncMicros;
    }

    // The replicas still know the records of the batches, but neither they nor the Logger have those any more.
    private void LeaveGap()
    {
        ulong reached = First.Reached;
        Array.ForEach(watches, watch => watch.Logger.Kill());
        bool IsCut(SimulatedNode voter) => voter.Process!.FirstIndex > reached + 1;
        PublishUntil("the replicas cut their logs", () => cluster.Nodes.Take(_context.Plan.Voters).All(IsCut));
        // Another Logger would confirm its log, so that it would open the stream before it knew of the gap.
        First.Start();
        SiteWatch.Position end = SiteWatch.EndOf(_context);
        Await("messages cross a gap in the log", 2 * StandstillMicros, () => watches[0].HasMessages(end));
        if (watches[0].ReferenceFailures > 0)
            Fail("no reference names a record in a gap", $"{First.Name} could not resolve one");
        Array.ForEach(watches[1..], watch => watch.Logger.Start());
    }

    private void CutLog()
    {
        ulong FirstKept() => First.Process!.Describe()!.FirstIndex;
        tap.DropsMessages = true;
        pass(5 * Second);
        ulong reached = First.Reached;
        PublishUntil("the Logger cuts its log", () => FirstKept() > reached + 1);
        pass(5 * Second);
        ulong firstKept = FirstKept();
        // A new process opens its stream at once. This one has failed to, and would fetch the backlog as files.
        First.Kill();
        tap.DropsMessages = false;
        First.Start();
        AwaitMessages("messages come although their records are cut", 2 * StandstillMicros);
        // A reference may fail if its record is cut while it is under way.
        if (watches[0].ReferenceFailures > 0 && FirstKept() == firstKept)
            Fail("no reference names a record that is cut", $"{First.Name} could not resolve one");
    }

    private void SpoilReferences()
    {
        long before = tap.ReferencesTotal;
        pass(10 * Second);
        long usual = tap.ReferencesTotal - before;
        tap.Spoil = _random.Pick<Action<BatchReference>>([
            reference => reference.BytesToEnd++,
            reference => reference.BytesToEnd = int.MaxValue,
            reference => reference.BytesToEnd = -1,
            reference => reference.Index--,
            reference => reference.Index++,
            reference => reference.Index = 0]);
        pass(10 * Second);
        before = tap.ReferencesTotal;
        pass(30 * Second);
        AwaitMessages("messages come although their references are wrong", 5 * Second);
        tap.Spoil = null;
        // A third of the usual number.
        if (tap.ReferencesTotal - before > usual)
            Fail("references that fail are given up", $"{tap.ReferencesTotal - before} have crossed the link in vain");
    }

    // The lists and catalogs of a few fetches are far less than the messages of these seconds.
    private bool CrossOnce()
    {
        long before = tap.BatchBytesTotal;
        pass(4 * Second);
        return tap.BatchBytesTotal - before < 2_000;
    }

    private void PublishUntil(string what, Func<bool> holds) => Await(what, 60 * Second, () =>
    {
        load.Burst(100_000, isTrimmed: false);
        pass(StepMicros);
        return holds();
    });

    private void AwaitMessages(string rule, long patienceMicros)
    {
        SiteWatch.Position end = SiteWatch.EndOf(_context);
        Await(rule, patienceMicros, () => watches.All(watch => watch.HasMessages(end)));
    }

    private void Await(string rule, long patienceMicros, Func<bool> holds)
    {
        for (long deadline = _context.Events.Now + patienceMicros; !holds(); pass(StepMicros))
        {
            if (_context.Events.Now >= deadline)
                Fail(rule, $"not within {patienceMicros / Second} s");
        }
    }

    private void Fail(string rule, string detail) =>
        throw new Violation(rule, $"{detail}; {string.Join<SiteWatch>("; ", watches)}");
}
