using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>Keeps the archive of a Logger from copying what its log has, or what the replicas have trimmed.</summary>
/// <remarks>The link is wide meanwhile, so nothing but the fault may delay a message.</remarks>
/// <param name="cluster">Has room for all trimmed files.</param>
/// <param name="load">Runs.</param>
/// <param name="tap">Sees the link.</param>
/// <param name="watches">Those of all Loggers.</param>
/// <param name="pass">Lets time pass.</param>
internal sealed class ArchiveFaults(
    Cluster cluster, SiteLoad load, MessageTap tap, SiteWatch[] watches, Action<long> pass)
{
    /// <summary>The messages that a voter keeps in memory. Damage to their files does not show.</summary>
    public const int CacheBytes = 1 << 20;

    private const long Second = 1_000_000;
    private const long StepMicros = Second / 4;

    // Each Logger of a chain waits for the one before it, and then for half a minute before it accepts a gap.
    private const long PatienceMicros = 150 * Second;

    private readonly SimulationContext _context = cluster.Context;
    private readonly SeededRandom _random = cluster.Context.Run.Random("faults of archives");

    private SimulatedNode[] Voters => [.. cluster.Nodes.Take(_context.Plan.Voters)];

    /// <summary>Causes one fault and ends it. Afterwards, all Loggers have caught up.</summary>
    public void Cause()
    {
        List<Action> causes = [FillDisk, FillDisk, ReplaceTopics, ReplaceTopics, DeleteUncopiedTopic];
        if (Voters.Length > 1)
            causes.AddRange([HideLastCopy, HideLastCopy, HideLastCopy]);
        if (_context.Plan.Site is { Layout: not SiteLayout.SecondRoute, Loggers: < 3, KeepBytes: null })
            causes.AddRange([WriteBacklogSlowly, WriteBacklogSlowly]);
        Action cause = _random.Pick<Action>(causes);
        _context.Trace.Add("", cause.Method.Name);
        cause();
        AwaitAll("an archive recovers by itself", watches);
        Restore();
    }

    private void FillDisk()
    {
        SiteWatch full = _random.Pick(watches);
        SimulatedLogger logger = full.Logger;
        SimulatedStorage[] folders = _random.Chance(0.6) ? [logger.Messages!] : [logger.Messages!, logger.Storage];
        // A disk that is smaller than its files stays full when the Logger deletes some.
        foreach (SimulatedStorage folder in folders)
            folder.CapacityBytes = _random.Pick([0, folder.CapacityBytes - folder.FreeBytes + 5_000]);
        load.Burst(200_000, isTrimmed: true);
        pass(5 * Second);
        if (_random.Chance(0.5))
        {
            logger.Kill();
            logger.Start();
        }
        pass(10 * Second);
        AwaitAll("a full disk stops no other Logger", [.. watches.Where(watch => watch != full)]);
        foreach (SimulatedStorage folder in folders)
            folder.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
    }

    private void ReplaceTopics()
    {
        SimulatedLogger away = _random.Pick(watches).Logger;
        for (int count = 0; count < 10; count++)
        {
            if (count == 5 && _random.Chance(0.5))
                away.Kill();
            FillAndDeleteTopic(_random.Pick([StepMicros, 2 * Second]));
        }
        away.Start();
        AwaitAll("deleted topics are copied", watches);
        pass(15 * Second);
        Array.ForEach(watches, watch => watch.CheckLimit());
    }

    // The log has the whole life of a topic, of which the archive has a part, or has not even heard.
    private void DeleteUncopiedTopic()
    {
        tap.DropsMessages = _random.Chance(0.5);
        FillAndDeleteTopic(Second, atHalf: () => tap.DropsMessages = true);
        pass(_random.Pick([Second, 7 * Second]));
        Restore();
        tap.DropsMessages = false;
    }

    private void FillAndDeleteTopic(long pauseMicros, Action? atHalf = null)
    {
        load.CreateScratchTopic();
        Await("a topic is created", () => load.IsIdle);
        load.FillScratchTopic();
        pass(pauseMicros);
        atHalf?.Invoke();
        load.FillScratchTopic();
        pass(StepMicros);
        load.DeleteScratchTopic();
        Await("a topic is deleted", () => load.IsIdle);
    }

    // A trimmed file is damaged at all voters but one, which the Loggers cannot reach for longer than they wait.
    private void HideLastCopy()
    {
        Array.ForEach(Voters, voter => Connect(voter, isConnected: false));
        pass(Second);
        HashSet<string> older = [.. _context.Files!.Names];
        load.Burst(400_000, isTrimmed: true);
        pass(3 * Second);
        string[] trimmed =
            [.. _context.Files.Names.Where(name => !older.Contains(name) && _context.Files.TrimmedAt(name) > 0)];
        Import(2 * CacheBytes);
        pass(3 * Second);
        // Large batches lie in segments of the log, and the companion of a compacted topic may have gaps.
        string[] plain = [.. trimmed.Where(name => load.IsOfPlainTopic(name) && Voters.All(one => Has(one, name)))];
        SimulatedNode holder = _random.Pick(Voters);
        if (plain.Length > 0)
            HideFile(_random.Pick(plain), holder);
        _context.Network.HealAll();
    }

    private void HideFile(string name, SimulatedNode holder)
    {
        // A Logger would put the file together from copies that are damaged in different batches.
        int position = _random.Next((int)holder.Messages!.Find(name, isDurable: false)!.Length);
        foreach (SimulatedNode voter in Voters.Where(voter => voter != holder))
        {
            _context.Trace.Add(voter.Name, "has a damaged file", (ulong)position, detail: name);
            voter.Messages!.Find(name, isDurable: false)!.Damage(position, _random.Chance(0.4));
            Connect(voter, isConnected: true);
        }
        Array.ForEach(watches, watch => watch.Hidden.Add(name));
        AwaitAll("copying goes on behind a gap", watches);
        string[] copied = [.. _context.Files!.Names.Where(one => one != name && _context.Files.TrimmedAt(one) > 0)];
        SimulatedNode reached = Voters.First(voter => voter != holder);
        Await("one lost file does not keep the later ones", () => !copied.Any(one => Has(reached, one)));
        Connect(holder, isConnected: true);
        // A Logger with a limit may have removed the files around the gap by now.
        SiteWatch[] unlimited = [.. watches.Where(watch => !watch.HasLimit)];
        Await("a gap is filled from the last copy", () => unlimited.All(watch => watch.Has(name)));
    }

    // The cluster falls quiet after an import, and the Logger needs long to write that from its log into its archive.
    private void WriteBacklogSlowly()
    {
        const int ImportBytes = 14_000_000;
        SimulatedLogger logger = watches[0].Logger;
        // The others would take the place of the first on the link.
        Array.ForEach(watches, watch => watch.Logger.Kill());
        Import(ImportBytes);
        load.IsPaused = true;
        pass(5 * Second);
        long before = tap.BatchBytesTotal;
        logger.Start();
        // The references of the whole import arrive meanwhile, and wait for their records.
        logger.HangDisk(6 * Second);
        SiteArchive archive = logger.Process!.Archive!;
        archive.BytesPerSecond = 800_000;
        SiteWatch.Position end = SiteWatch.EndOf(_context);
        bool IsLogStopped() => archive.Loop.Waiting.Policy.IsLogStopped;
        Await("a slow archive catches up", () => watches[0].HasReached(end) || IsLogStopped());
        // The rest of a backlog that exceeds the window of the stream would now come as bytes.
        if (IsLogStopped())
            Fail("a complete log is no stopped one", $"{logger.Name} has given up its references");
        archive.BytesPerSecond = null;
        load.IsPaused = false;
        if (tap.BatchBytesTotal - before > ImportBytes / 100)
            Fail("a backlog crosses the link once", $"{tap.BatchBytesTotal - before} bytes have crossed twice");
        Array.ForEach(watches, watch => watch.Logger.Start());
    }

    private void Import(int bytes)
    {
        const int StepBytes = 500_000;
        for (int sent = 0; sent < bytes; sent += StepBytes, pass(StepMicros))
            load.Import(StepBytes);
    }

    private void Restore()
    {
        // What a limit has removed does not come back, and the log of such a Logger is cut too.
        if (watches.Where(watch => !watch.HasLimit).ToArray() is { Length: > 0 } unlimited)
            SiteRestore.Check(_context, _random.Pick(unlimited).Logger, _random);
    }

    private static bool Has(SimulatedNode voter, string name) => voter.Messages!.Find(name, isDurable: false) is { };

    private void Connect(SimulatedNode voter, bool isConnected)
    {
        Action<string, string> change = isConnected ? _context.Network.Unblock : _context.Network.Block;
        foreach (SimulatedLogger logger in cluster.Loggers)
        {
            change(voter.Name, logger.Name);
            change(logger.Name, voter.Name);
        }
    }

    private void AwaitAll(string rule, SiteWatch[] some)
    {
        SiteWatch.Position end = SiteWatch.EndOf(_context);
        Await(rule, () => some.All(watch => watch.HasReached(end)));
    }

    private void Await(string rule, Func<bool> holds)
    {
        for (long deadline = _context.Events.Now + PatienceMicros; !holds(); pass(StepMicros))
        {
            if (_context.Events.Now >= deadline)
                Fail(rule, $"not within {PatienceMicros / Second} s");
        }
    }

    private void Fail(string rule, string detail) =>
        throw new Violation(rule, $"{detail}; {string.Join<SiteWatch>("; ", watches)}");
}
