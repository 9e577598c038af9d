using Chorus.Simulation.Checks;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>Loggers behind one <see cref="SharedLink"/>, with the default timeouts; see <see cref="RunKind.Site"/>.
/// </summary>
/// <remarks>
/// A run first measures what the Loggers need under the steady load, and then limits the link to a multiple of that.
/// Each disturbance adds to a debt: the bytes that the link must carry beside the load. The spare rate pays the debt
/// off, which gives the time by which every lag must have ended.
/// </remarks>
internal sealed class SiteScenario
{
    private const long StepMicros = 50_000;
    private const long Second = 1_000_000;
    private const long MeasuredMicros = 8 * Second;

    // 200 kbit/s.
    private const long BytesPerSecondMin = 25_000;

    // A Logger that has what was written so long ago does not lag.
    private const long LagMicros = 4 * Second;

    // The manual promises that a Logger notices within this time that it is cut off.
    private const long NoticeMicros = 8 * Second;

    // Reports are a quarter of a second apart, and a part of a record counts for half a second.
    private const long AgeErrorMicros = 2 * Second;

    // For back-offs, and for trying a source that turns out not to help.
    private const long SlackMicros = 60 * Second;

    // Each message crosses the link once, and compaction writes some of them again.
    private const double CrossingsMax = 1.4;
    private const long HeartbeatBytesPerSecond = 1_500;

    // The records and catalogs of the topics that the load creates.
    private const long NewTopicsBytesPerSecond = 1_300;

    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly Operator _operator;
    private readonly LoggerOperator _loggers;
    private readonly SitePlan _plan;
    private readonly SeededRandom _random;
    private readonly SharedLink _link;
    private readonly SiteLoad _load;
    private readonly SiteWatch[] _watches;
    private long _needBytesPerSecond;
    private long _debtBytes;

    public SiteScenario(Cluster cluster, Operator @operator, LoggerOperator loggers)
    {
        _cluster = cluster;
        _context = cluster.Context;
        _operator = @operator;
        _loggers = loggers;
        _plan = _context.Plan.Site!;
        _random = _context.Run.Random("disturbances");
        _link = new SharedLink(_context.Events, _context.Run.Random("link"), _plan.DelayMicros);
        _load = new SiteLoad(cluster, _plan);
        _watches = [.. cluster.Loggers.Select(logger => new SiteWatch(cluster, logger))];
    }

    private long Now => _context.Events.Now;

    private IEnumerable<SimulatedNode> Voters => _cluster.Nodes.Take(_plan.Voters);

    private IEnumerable<SimulatedLogger> BehindLink =>
        _cluster.Loggers.Skip(_plan.Layout == SiteLayout.SecondRoute ? 1 : 0);

    /// <summary>Runs the scenario, and leaves a healed cluster.</summary>
    public void Run()
    {
        Found();
        Measure();
        if (_plan.HasFailingLogs)
            FailLogs();
        else if (_plan.HasFailingArchives)
            FailArchives();
        else
            StrainLink();
        _load.IsRunning = false;
        _link.BytesPerSecond *= 100;
        _link.Loss = 0;
        Pass(Second);
        Await("all is copied", SlackMicros, () => _watches.All(watch => watch.HasReached(SiteWatch.EndOf(_context))));
        Array.ForEach(_watches, watch => watch.CheckFiles());
    }

    /// <summary>Ends the threads of the archives.</summary>
    public void End()
    {
        foreach (SimulatedLogger logger in _cluster.Loggers)
            logger.Process?.Archive!.End();
    }

    public override string ToString() => _plan.ToString();

    private void Found()
    {
        _context.Network.Rules = new LinkRules { KeepsOrder = true };
        foreach (SimulatedLogger logger in BehindLink)
            Route(logger, _link);
        _operator.AddAll(_cluster.Begin());
        Await("the Loggers join", SlackMicros, () => _cluster.Leader is not null && _loggers.IsIdle);
        _load.CreateTopics();
        Await("the topics exist", SlackMicros, () => _load.IsIdle);
        _load.Run();
        // By then each Logger has chosen its upstream.
        Pass(7 * Second);
        // A new stream begins with the whole catalog, which is no part of the steady state.
        Await("the messages follow the log", SlackMicros, () => _cluster.Loggers.All(StreamsFromFollowed));
        AwaitNoLag("the Loggers begin", _watches, SlackMicros);
        _load.TimedFromMicros = Now;
    }

    private void Route(SimulatedLogger logger, SharedLink link)
    {
        foreach (SimulatedNode voter in Voters)
        {
            _context.Network.Bottlenecks[(voter.Name, logger.Name)] = link;
            _context.Network.SlowLinks[(logger.Name, voter.Name)] = new SlowLink(_plan.DelayMicros, 0);
        }
    }

    private void Measure()
    {
        long before = _link.BytesTotal;
        Pass(MeasuredMicros);
        long measured = (_link.BytesTotal - before) * Second / MeasuredMicros;
        long copies = (long)(CrossingsMax * _plan.LoadBytesPerSecond);
        if (_plan.IdleTopics > 0)
            copies += NewTopicsBytesPerSecond;
        long heartbeats = BehindLink.Count() * _plan.Voters * HeartbeatBytesPerSecond;
        long planned = (_plan.DirectLoggers * copies) + heartbeats;
        if (measured > planned)
            Fail("cost follows change", $"the link carries {measured} bytes a second, and {planned} are planned");
        _needBytesPerSecond = measured;
    }

    private void FailLogs()
    {
        SiteWatch[] behindLink = [.. _watches.Where(watch => BehindLink.Contains(watch.Logger))];
        var faults = new LogFaults(_cluster, _load, _link.Tap, behindLink, Pass);
        for (int count = 1 + _random.Next(2); count > 0; count--)
            faults.Cause();
    }

    private void FailArchives()
    {
        var faults = new ArchiveFaults(_cluster, _load, _link.Tap, _watches, Pass);
        for (int count = 1 + _random.Next(3); count > 0; count--)
            faults.Cause();
    }

    private void StrainLink()
    {
        if (_plan.Layout is SiteLayout.Chain or SiteLayout.Star && _context.Run.Has("failing upstream", 0.3))
            FailUpstream();
        LimitLink();
        if (_plan is { Loss: 0, Layout: SiteLayout.Separate } && _context.Run.Has("only a burst", 0.5))
            KeepSources(Burst);
        if (_plan is { Loss: 0, Layout: not SiteLayout.SecondRoute, HasOldLoggers: false }
            && _context.Run.Has("only a large value", 0.3))
            KeepSources(SetLargeValue);
        if (_plan.Layout == SiteLayout.SecondRoute && _context.Run.Has("a long queue", 0.3))
            DelayPackets();
        for (int count = 1 + _random.Next(3); count > 0; count--)
        {
            Disturb();
            Pass(_random.Pick([0, Second, 10 * Second]));
        }
        long spareBytesPerSecond = (long)(_link.BytesPerSecond * (1 - _plan.Loss)) - _needBytesPerSecond;
        AwaitNoLag("every lag ends", _watches, SlackMicros + (2 * _debtBytes * Second / spareBytesPerSecond));
    }

    private void LimitLink()
    {
        _link.BytesPerSecond = Math.Max(BytesPerSecondMin, (long)(_plan.Headroom * _needBytesPerSecond));
        _link.Loss = _plan.Loss;
        _link.QueueMicrosMax = _plan.QueueMicros;
        _context.Trace.Add("", "the link carries, and the Loggers need", (ulong)_link.BytesPerSecond,
            (ulong)_needBytesPerSecond);
    }

    // Nothing has failed, and the queue of the followed replica makes it, or the upstream, look behind the others.
    private void KeepSources(Action load)
    {
        string Followed() => string.Join(", ", _cluster.Loggers.Select(logger => logger.Process!.FollowedName));
        string before = Followed();
        load();
        for (long end = Now + (20 * Second); Now < end; Pass(StepMicros))
        {
            if (Followed() != before)
                Fail("slow is not dead", $"the Loggers have left {before} for {Followed()}");
        }
    }

    private void Disturb()
    {
        Action disturb = _random.Pick<Action>([
            CutLink, CutLink, Burst, Burst, PublishLargeBatch, SetLargeValue, RestartVoters, RestartVoters,
            RestartLogger, Congest, Congest]);
        _context.Trace.Add("", disturb.Method.Name);
        disturb();
    }

    private void CutLink()
    {
        foreach (SimulatedLogger logger in BehindLink)
            CutOff(logger);
        long cutAt = Now;
        for (int seconds = _random.Pick([2, 8, 15, 35]); seconds > 0; seconds--)
        {
            Stand(Second);
            if (_plan is { Layout: not SiteLayout.SecondRoute, HasOldLoggers: false })
                CheckCutIsNoticed(cutAt);
        }
        _context.Trace.Add("", "the link is back");
        _context.Network.HealAll();
    }

    // The Loggers still hear each other, and may have some records to exchange at first.
    private void CheckCutIsNoticed(long cutAt)
    {
        long quietMicros = Now - Math.Max(cutAt, _watches.Max(watch => watch.AdvancedAtMicros));
        if (quietMicros < NoticeMicros)
            return;
        if (Array.Find(_watches, watch => watch.ClaimsContactWithin(quietMicros - AgeErrorMicros)) is { } unaware)
            Fail("the status tells the truth", $"{unaware.Logger.Name} has not noticed that the link is cut");
    }

    private void CutOff(SimulatedLogger logger)
    {
        foreach (SimulatedNode voter in Voters)
        {
            _context.Network.Block(voter.Name, logger.Name);
            _context.Network.Block(logger.Name, voter.Name);
        }
    }

    // Other traffic makes the link lose so many packets that connections stand still for seconds.
    private void Congest()
    {
        Burst();
        _link.Loss = 0.25;
        Stand(_random.Pick([3, 10]) * Second);
        _link.Loss = _plan.Loss;
    }

    // Other traffic fills a router with far too much memory, so heartbeats are old although nothing waits before them.
    private void DelayPackets()
    {
        _link.DelayMicros += 8 * Second;
        Stand(30 * Second);
        _link.DelayMicros -= 8 * Second;
    }

    private void Burst()
    {
        int bytes = _random.Pick([100_000, 400_000]);
        _load.Burst(bytes, isTrimmed: _random.Chance(0.5));
        Owe(bytes);
    }

    private void PublishLargeBatch()
    {
        _load.PublishLargeBatch();
        OweLargeRecord();
    }

    private void SetLargeValue()
    {
        _load.SetLargeValue();
        OweLargeRecord();
    }

    // An old upstream does not say that it is receiving a long record, so the others may fetch that one themselves.
    private void OweLargeRecord() =>
        _debtBytes += _plan.LargestBytes * (_plan.HasOldLoggers ? _plan.Loggers : _plan.DirectLoggers);

    private void Owe(long bytes) => _debtBytes += bytes * _plan.DirectLoggers;

    // The Loggers know of trims whose messages they lack. The voters return one by one, and read their logs slowly, so
    // each responds for a while before it has applied those messages again.
    private void RestartVoters()
    {
        _load.Burst(200_000, isTrimmed: true);
        Owe(400_000);
        Pass(_random.Pick([Second, 6 * Second]));
        long readMicros = _random.Pick([0, Second]);
        _load.TimedFromMicros = long.MaxValue;
        foreach (SimulatedNode voter in Voters)
        {
            voter.LosePower();
            voter.Pace.ReadMicros = readMicros;
        }
        foreach (SimulatedNode voter in Voters)
        {
            Stand(_random.Pick([100_000, Second, 5 * Second]));
            voter.Start();
        }
        Stand(8 * readMicros);
        foreach (SimulatedNode voter in Voters)
            voter.Pace.ReadMicros = 0;
        Await("there is a leader", SlackMicros, () => _cluster.Leader is not null);
        // The load has to find that leader, and the others have to catch up.
        _load.TimedFromMicros = Now + (10 * Second);
    }

    private void RestartLogger()
    {
        SimulatedLogger logger = _random.Pick(_cluster.Loggers);
        logger.LosePower();
        // It loses what it has not flushed.
        _debtBytes += 5 * _needBytesPerSecond;
        Stand(_random.Pick([100_000, 3 * Second, 10 * Second]));
        logger.Start();
    }

    // The link is wide meanwhile, so the other Loggers must not wait for the first.
    private void FailUpstream()
    {
        SimulatedLogger upstream = _cluster.Loggers[0];
        Action<SimulatedLogger> fail =
            _random.Pick<Action<SimulatedLogger>>([CutOff, Throttle, SlowDisk, HangDisk, Wipe]);
        _context.Trace.Add(upstream.Name, fail.Method.Name);
        fail(upstream);
        Pass(10 * Second);
        AwaitNoLag("a failing upstream is left", _watches[1..], SlackMicros);
        if (fail == CutOff && !_plan.HasOldLoggers)
            ExpectNoLag("an upstream that is cut off delays nobody", _watches[1..]);
        _context.Trace.Add(upstream.Name, "is sound again");
        _context.Network.HealAll();
        upstream.Pace.SyncMicros = new Disk.DiskPace().SyncMicros;
        foreach (SimulatedNode voter in Voters)
            ((SharedLink)_context.Network.Bottlenecks[(voter.Name, upstream.Name)]).BytesPerSecond = 100_000_000;
        if (_context.Network.Bottlenecks[(Voters.First().Name, upstream.Name)] != _link)
            Reconnect(upstream, _link);
        AwaitNoLag("the upstream catches up", _watches, SlackMicros);
        Await("the Loggers return to it", SlackMicros, () => _cluster.Loggers.Skip(1).All(FollowsUpstream));
        // It looks for a follower every five seconds.
        Await("it spares the leader", SlackMicros, () => Voters.Any(
            voter => voter.Name == upstream.Process!.FollowedName && (voter != _cluster.Leader || _plan.Voters == 1)));
    }

    private bool FollowsUpstream(SimulatedLogger logger) =>
        logger.Process?.FollowedName == logger.Upstream && StreamsFromFollowed(logger);

    private bool StreamsFromFollowed(SimulatedLogger logger) =>
        logger.Process?.Archive!.Loop.Worker?.StreamSource is { } source
        && source == _cluster.Find(logger.Process.FollowedName ?? "")?.TransferAddress;

    // It delivers all the time, but falls further and further behind.
    private void Throttle(SimulatedLogger logger) => Reconnect(
        logger, new SharedLink(_context.Events, _random.Fork(), _plan.DelayMicros)
        {
            BytesPerSecond = (_plan.LoadBytesPerSecond / 2) + (_plan.Voters * HeartbeatBytesPerSecond),
        });

    private void Reconnect(SimulatedLogger logger, SharedLink link)
    {
        logger.Kill();
        Route(logger, link);
        logger.Start();
    }

    private static void SlowDisk(SimulatedLogger logger) => logger.Pace.SyncMicros = 3 * Second;

    private static void HangDisk(SimulatedLogger logger) => logger.HangDisk(40 * Second);

    // It begins again with nothing, and takes long to come as far as the others.
    private void Wipe(SimulatedLogger logger)
    {
        _watches[0].WasWiped = true;
        _loggers.ReplaceData(logger, pauseMicros: Second);
        Await("the empty Logger joins", SlackMicros, () => _loggers.IsIdle);
        Throttle(logger);
    }

    // Nothing is copied meanwhile, and the load goes on.
    private void Stand(long micros)
    {
        _debtBytes += _needBytesPerSecond * micros / Second;
        Pass(micros);
    }

    private void AwaitNoLag(string rule, SiteWatch[] watches, long patienceMicros)
    {
        long deadline = Now + patienceMicros;
        long beganAt = Now;
        while (true)
        {
            SiteWatch.Position end = SiteWatch.EndOf(_context);
            bool HasReached() => watches.All(watch => watch.HasReached(end));
            for (long until = Now + LagMicros; Now < until && !HasReached();)
                Pass(5 * StepMicros);
            if (HasReached())
                break;
            if (Now >= deadline)
                Fail(rule, $"not within {patienceMicros / Second} s");
        }
        _context.Trace.Add("", $"{rule}, after so many of so many seconds", (ulong)((Now - beganAt) / Second),
            (ulong)(patienceMicros / Second));
    }

    private void ExpectNoLag(string rule, SiteWatch[] watches)
    {
        for (long end = Now + (15 * Second); Now < end; Pass(Second))
            AwaitNoLag(rule, watches, patienceMicros: 0);
    }

    private void Await(string what, long patienceMicros, Func<bool> condition)
    {
        for (long deadline = Now + patienceMicros; !condition(); Pass(StepMicros))
        {
            if (Now >= deadline)
                Fail("slow, but not stopped", $"not within {patienceMicros / Second} s: {what}");
        }
    }

    private void Pass(long micros)
    {
        for (long end = Now + micros; Now < end;)
        {
            long until = Math.Min(end, Now + StepMicros);
            while (_context.Events.RunNext(until))
            {
            }
            foreach (SiteWatch watch in _watches)
                watch.Check();
            if (_context.Trace.IsVerbose && Now / (5 * Second) != (Now - StepMicros) / (5 * Second))
                _context.Trace.Show($"{_link} ({_link.TakeTraffic()}); {string.Join<SiteWatch>("; ", _watches)}");
        }
    }

    private void Fail(string rule, string detail) =>
        throw new Violation(rule, $"{detail}; {string.Join<SiteWatch>("; ", _watches)}");
}
