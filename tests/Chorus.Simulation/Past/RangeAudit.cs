using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Past;

/// <summary>One log of a store, as an auditor sees it.</summary>
internal sealed record AuditedLog(
    SimulationContext Context, IReadOnlyList<SimulatedNode> Nodes, IReadOnlyList<SimulatedLogger> Loggers);

/// <summary>
/// Copies the history range after range, each up to the present, among the faults. Each write must be in exactly one
/// range, whichever replica or Logger answers. A question may fail, and is then asked again.
/// </summary>
/// <remarks>
/// The production reader asks the files of the servers at one instant. Only the request that closes a time goes over
/// the network, to the leader's production code.
/// </remarks>
internal sealed class RangeAudit : IEndpoint
{
    private const string Machine = "auditor";
    private const int AttemptsMax = 10;

    private readonly SimulationContext _world;
    private readonly Func<ShardLayout?> _layout;
    private readonly Func<ShardGroup?, AuditedLog> _logOf;
    private readonly SeededRandom _random;
    private readonly string _address;

    // For each log, the index up to which the ranges so far have its writes.
    private readonly Dictionary<SimulationContext, ulong> _copied = [];
    private Moment? _from;
    private Moment? _to;
    private int _attempts;
    private bool _hasAskedLeader;
    private ulong _requests;

    /// <param name="world">Time, chance and the network.</param>
    /// <param name="layout">The present map; null while the store is not sharded.</param>
    /// <param name="logOf">The log of a group, or of the only cluster.</param>
    public RangeAudit(SimulationContext world, Func<ShardLayout?> layout, Func<ShardGroup?, AuditedLog> logOf)
    {
        (_world, _layout, _logOf) = (world, layout, logOf);
        _random = world.Run.Random("course of the ranges");
        _address = $"{Machine}:{world.Network.NextConnection()}";
        world.Network.Open(_address, this);
        Continue();
    }

    private Situations Situations => _world.Invariants.Situations;

    /// <summary>The responses of leaders. The next attempt shows whether the time is closed.</summary>
    public void Arrive(string sender, byte[] first, byte[] second)
    {
    }

    private void Continue()
    {
        long pauseMicros = _random.Between(1_000, 150_000);
        if (_world.Events.Now + pauseMicros < _world.Plan.DurationMicros)
            _world.Events.After(pauseMicros, Ask);
    }

    private void Ask()
    {
        Continue();
        if (_to is null || ++_attempts > AttemptsMax)
            (_to, _attempts, _hasAskedLeader) = (ReadClocks(), 0, false);
        _from ??= _to;
        if (_to.Time < _from.Time)
        {
            // The clocks were set back, and a real auditor would have to wait for them.
            BeginAgain();
            return;
        }
        try
        {
            var reader = new PastReader(new ModelServers(_layout(), SourcesOf) { Close = SendClosing });
            PastChanges range = reader.OpenAsync(new PastKeys([], IsExact: false), _from, _to, false, default)
                .GetAwaiter().GetResult();
            Check([.. range.Left]);
            (_from, _to) = (_to, null);
        }
        catch (PastException error) when (error.Error != PastError.Unavailable)
        {
            Situations.NoteIf(error.Error == PastError.UncertainTime && _layout() is null, Situation.TimeUncertain);
            BeginAgain();
        }
        catch (PastException)
        {
            // The time is not closed yet, or the servers are behind.
        }
    }

    private void BeginAgain()
    {
        (_from, _to) = (null, null);
        _copied.Clear();
    }

    // The time in the middle, as a user gets it whose clock is about as right as those of the voters.
    private Moment ReadClocks()
    {
        long[] clocks = [.. _logOf(null).Nodes.Select(node => node.Clock.UnixMicros).Order()];
        return Moment.TimeOf(clocks[(clocks.Length - 1) / 2]);
    }

    private (ulong End, ModelSource[] Sources) SourcesOf(ShardGroup? group)
    {
        AuditedLog log = _logOf(group);
        ModelSource[] all = ModelSource.Of(log.Nodes, log.Loggers, _random);
        if (all.Length == 0 || _random.Chance(0.3))
            return (log.Context.Invariants.Committed.Last, all);
        // As at the port of a Logger, which knows only how far it is itself.
        ModelSource one = _random.Pick(all);
        return (one.Whole.Limit.Index.Value, [one]);
    }

    private void SendClosing(ShardGroup? group, long timeMicros)
    {
        _hasAskedLeader = true;
        var request = new Request
        {
            Id = ++_requests,
            Read = ByteString.CopyFrom(ShardCommand.ReportAfter(timeMicros)),
            Reads = ReadMode.Log,
        };
        byte[] frame = new Requests { Requests_ = { request } }.ToByteArray();
        foreach (SimulatedNode node in _logOf(group).Nodes.Where(node => node.IsRunning))
            _world.Network.SendForClient(Machine, _address, node.ClientAddress, frame);
    }

    private void Check(PastRange[] ranges)
    {
        bool continues = _copied.Count > 0;
        if (!continues)
        {
            // A group that the map does not name yet has no write so far.
            foreach (ShardGroup group in _layout()?.Map.Groups ?? [])
                _copied[_logOf(group).Context] = _logOf(group).Context.Invariants.Committed.Last;
        }
        foreach (PastRange range in ranges)
        {
            SimulationContext log = _logOf(range.Log.Group).Context;
            if (continues && !WasSetBack(range, _copied.GetValueOrDefault(log)))
                CheckSeam(log, _copied.GetValueOrDefault(log), range.After);
            _copied[log] = range.Last;
        }
        Situations.NoteIf(continues && _hasAskedLeader && _layout() is null, Situation.RangeClosedByLeader);
        Situations.NoteIf(continues && ranges.Length > 1, Situation.RangeOfSeveralGroups);
    }

    // Clocks that were wrongly ahead had skipped the time, and have shown it since. It then lies later in the log.
    private bool WasSetBack(PastRange range, ulong copied)
    {
        long ClocksAt(ulong index)
        {
            var query = new PastQuery { Kind = PastQuery.Types.Kind.Locate, LastIndex = index };
            PastPage page = range.Log.AskAsync([], query, default).AsTask().GetAwaiter().GetResult();
            return page.TimeMicros + page.ClocksAheadMicros;
        }

        return range.After > copied && ClocksAt(copied + 1) > _from!.TimeMicros + TimeNote.ToleranceMicros;
    }

    // A group is left out of a range while it has no slot, so only the writes between the two indexes count.
    private void CheckSeam(SimulationContext log, ulong copied, ulong after)
    {
        for (ulong index = Math.Min(copied, after) + 1; index <= Math.Max(copied, after); index++)
        {
            bool isWrite = log.Applied.TryGet(index, out AppliedLog.Applied known) && known.Code == Code.Ok
                && new StoreCommand(known.Command).Part == StorePart.Keys;
            if (isWrite || _layout() is null)
            {
                throw new Violation(
                    "consecutive ranges have each write once",
                    $"the range up to {_from} ended at index {copied}, and the next begins after {after}");
            }
        }
    }
}
