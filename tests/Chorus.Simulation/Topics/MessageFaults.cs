using Chorus.Common.KeyValue;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>The faults of message files and their disks, and the replacement of all members.</summary>
internal sealed class MessageFaults
{
    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly Operator _operator;
    private readonly SeededRandom _random;
    private readonly List<SimulatedNode> _unreplaced;
    private bool _isOver;

    public MessageFaults(Cluster cluster, Operator @operator)
    {
        (_cluster, _context, _operator) = (cluster, cluster.Context, @operator);
        _random = _context.Random.Fork();
        Action<SimulatedNode>[] faults =
        [
            DamageHeld, Fill, SlowDown,
            node => node.Messages!.DieAtOperation(_random.Between(1, 12)),
            node => node.Messages!.FailsNextSync = true,
            node => node.Messages!.DropsNextSync = true,
            RemoveLastCopy, _ => DamageAllCopies(),
        ];
        foreach (Action<SimulatedNode> fault in faults.Where(_ => _random.Chance(0.4)))
            Repeat(_random.Pick([700_000.0, 2_000_000]), () => fault(cluster.SomeNode(_random)));
        if (_random.Chance(0.7))
            Repeat(_random.Pick([200_000.0, 1_000_000]), () => DamageMessages(cluster.SomeNode(_random)));
        Repeat(50_000, ForgetRepairedDamage);
        _unreplaced = [.. cluster.Nodes.Take(_context.Plan.Topics!.ReplacesAllMembers ? _context.Plan.Voters : 0)];
        _context.Events.After(1_000_000, ReplaceNext);
    }

    /// <summary>Whether members are still to be replaced. That may go on for a while after the faults.</summary>
    public bool IsReplacing => _unreplaced.Count > 0 && _context.Events.Now < _context.Plan.DurationMicros + 5_000_000;

    /// <summary>Ends the faults. Damage stays, for the replicas to find and repair.</summary>
    public void Stop()
    {
        _isOver = true;
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            node.Messages!.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
            node.Messages.FailsNextSync = node.Messages.DropsNextSync = false;
            node.Messages.DieAtOperation(long.MaxValue);
        }
    }

    private void Repeat(double meanMicros, Action action) => After(meanMicros, () =>
    {
        if (_isOver)
            return;
        action();
        Repeat(meanMicros, action);
    });

    private void After(double meanMicros, Action action) =>
        _context.Events.After(1_000 + _random.Exponential(meanMicros), action);

    // On one node at a time, and only while the others are a majority that has lost nothing.
    private void DamageMessages(SimulatedNode node)
    {
        if (IsCalm(except: node, votersMin: 3) && StopPerhaps(node))
            Damage(node, SomeFilesOf(node), mayHitOthers: true);
    }

    // No other node knows that it needs this one.
    private void RemoveLastCopy(SimulatedNode leaving)
    {
        if (!IsCalm(except: null, votersMin: 3) || !_context.Invariants.Members.IsTargetVoter(new(leaving.Name)))
            return;
        foreach (string name in SomeFilesOf(leaving))
        {
            int length = _cluster.Nodes.Max(node => StoredExtents.LengthOf(node.Messages!, name));
            if (!_context.Files!.IsSafe(leaving.Messages!, name, length))
                continue;
            foreach (SimulatedNode node in _cluster.Nodes.Where(node => node != leaving))
                Damage(node, [name], mayHitOthers: false);
            _context.Invariants.Situations.Note(Situation.LastCopyWasToLeave);
        }
        _operator.RemoveAnyway(leaving, () =>
        {
            if (!_cluster.Nodes.Any(node => node != leaving && IsWholeVoter(node)))
                throw new Violation("the last good copy stays", $"{leaving.Name} has left, and all voters are damaged");
        });
    }

    private bool IsWholeVoter(SimulatedNode node) => _context.Invariants.Members.IsTargetVoter(new(node.Name))
        && node.DamagedMessages.All(file => _context.Files!.IsWritten(node.Messages!, file.Key, file.Value));

    // Only the logs have these messages then. A node whose disk is full cuts its log, and may not have noticed the
    // damage by that time. The two faults together would thus destroy every copy, which no cluster survives. So this
    // one does not follow a full disk, and no disk is filled on a node that still has to rebuild its files.
    private void DamageAllCopies()
    {
        if (!_context.Plan.Topics!.KeepsWholeLog || _context.HasFilledDisk || !IsCalm(except: null, votersMin: 1))
            return;
        string[] names = SomeFilesOf(_cluster.Leader!);
        foreach (SimulatedNode node in _cluster.Nodes)
            Damage(node, names, mayHitOthers: true);
        _context.Invariants.Situations.NoteIf(names.Length > 0, Situation.AllCopiesDamaged);
    }

    private bool IsCalm(SimulatedNode? except, int votersMin) =>
        !_cluster.Nodes.Any(node => node.IsCorrupt || node.HasFlippedBits || node.Messages!.HasDied
            || (node != except && node.IsImpaired))
        && _operator.IsIdle && _cluster.Leader?.Process!.Replica.Node is { Configuration.IsJoint: false } core
        && core.ConfigurationIndex <= core.Commit && core.Configuration.Voters.Count >= votersMin
        && _context.Invariants.Members.Voters.Count >= votersMin;

    private string[] SomeFilesOf(SimulatedNode node)
    {
        double share = _random.Pick([0.05, 0.3, 1.0]);
        return [.. StoredExtents.In(node.Messages!).Where(_ => _random.Chance(share))];
    }

    // A segment also has batches of other extents. Damage to those that the log still has is a fault of the log.
    private void Damage(SimulatedNode node, string[] names, bool mayHitOthers)
    {
        static bool IsLink(string file) => SegmentLink.TryParse(file, out _);

        SimulatedStorage folder = node.Messages!;
        foreach (string name in names)
        {
            string[] files = [.. StoredExtents.FilesOf(folder, name).Where(file => mayHitOthers || !IsLink(file))];
            if (files.Length == 0)
                continue;
            string hit = files.Length == 1 ? files[0] : _random.Pick(files);
            node.NoteDamagedMessages(name);
            if (IsLink(hit))
                node.NoteDamagedSegments(link => link.FileName == hit);
            _context.Invariants.Situations.NoteIf(IsLink(hit), Situation.LinkDamaged);
            _context.Trace.Add(node.Name, "has a file damaged", detail: $"{hit} {folder.Damage(hit, node.Storage)}");
        }
    }

    private void DamageHeld(SimulatedNode node)
    {
        if (StopPerhaps(node) && node.Messages!.Exists(HeldFile.Name))
            _context.Trace.Add(node.Name, "has its list damaged", detail: node.Messages.Damage(HeldFile.Name));
    }

    // Returns whether its disk can be reached.
    private bool StopPerhaps(SimulatedNode node)
    {
        if (node.IsRunning && _random.Chance(0.4))
        {
            node.Kill();
            After(50_000, node.Start);
        }
        return !node.Messages!.HasDied;
    }

    private void Fill(SimulatedNode node)
    {
        SimulatedStorage disk = node.Messages!;
        _context.Trace.Add(node.Name, "has no room for messages");
        disk.ShrinkTo(disk.CapacityBytes - disk.FreeBytes + _random.Between(-2_000, 2_000));
        After(500_000, () =>
        {
            // Stop has made room already, and a trial may have filled the disk again on purpose.
            if (!_isOver)
                disk.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
        });
    }

    private void SlowDown(SimulatedNode node)
    {
        var usual = new DiskPace();
        node.MessagePace.WriteMicros = node.MessagePace.SyncMicros = _random.Pick([5_000.0, 100_000]);
        After(500_000, () =>
            (node.MessagePace.WriteMicros, node.MessagePace.SyncMicros) = (usual.WriteMicros, usual.SyncMicros));
    }

    private void ForgetRepairedDamage()
    {
        foreach (SimulatedNode node in _cluster.Nodes.Where(node => node.DamagedMessages.Count > 0))
        {
            foreach ((string name, int bytes) in node.DamagedMessages)
            {
                FileLedger files = _context.Files!;
                // A place that was dropped, but not durably, can still hide the damage of the message file.
                if (!files.IsSafe(node.Messages!, name, bytes) || !files.IsWritten(node.Messages!, name, bytes))
                    continue;
                node.DamagedMessages.Remove(name);
                _context.Invariants.Situations.NoteIf(files.KeepsCompressed(name), Situation.CompressedFileRepaired);
            }
        }
    }

    private void ReplaceNext()
    {
        if (!IsReplacing)
            return;
        After(100_000, ReplaceNext);
        ForgetRepairedDamage();
        if (_unreplaced.Find(node => _operator.TryReplace(node)) is { } replaced)
        {
            _unreplaced.Remove(replaced);
            _context.Invariants.Situations.NoteIf(_unreplaced.Count == 0, Situation.AllMembersReplaced);
        }
        else if (_operator.IsIdle && _unreplaced is [{ IsLeader: true }] && _random.Chance(0.3))
            _operator.HandOver();
    }
}
