using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Simulation.Checks;

/// <summary>
/// Raft's invariants over the whole cluster, looked at after every step of every node. Nodes that are down are
/// remembered as their disks were.
/// </summary>
/// <param name="leases">What the voters owe to leaders.</param>
internal sealed class Invariants(LeasePromises leases)
{
    private const long StandstillMicrosMax = 20_000_000;

    private readonly Dictionary<(ulong Index, ulong Term), ulong> _chains = [];
    private readonly Dictionary<ulong, string> _leaders = [];

    // The last life of every data directory, dead or alive, ordered: checks must not depend on hash order.
    private readonly List<NodeWatch> _watches = [];

    private (ulong Term, Configuration Members) _newest = (0, Configuration.Empty);

    /// <summary>What has been committed.</summary>
    public CommittedLog Committed { get; } = new();

    /// <summary>What nodes have told each other.</summary>
    public Promises Promises { get; } = new(leases);

    /// <summary>What has occurred.</summary>
    public Situations Situations { get; init; } = new();

    /// <summary>Whether the operator has told a leader to trust the clocks.</summary>
    public bool MayTimeJump { get; set; }

    /// <summary>Whether the clocks of a majority have reached a time, so that the log may skip a pause to it.</summary>
    public Func<Configuration, long, bool> HaveClocksReached { get; set; } = (_, _) => false;

    /// <summary>Whether the node that led last has a joint configuration.</summary>
    public bool IsJoint { get; private set; }

    /// <summary>The members by the newest leader, dead or alive. A paused one may know older ones.</summary>
    public Configuration Members => _newest.Members;

    /// <summary>The members whose promotion the operator has ever asked for.</summary>
    public HashSet<string> Promoted { get; } = [];

    /// <summary>Elections that somebody won.</summary>
    public int Elections => _leaders.Count;

    /// <summary>Entries dropped from a log, by all nodes.</summary>
    public long Dropped { get; private set; }

    /// <summary>Steps after which a leader held a lease.</summary>
    public long StepsWithLease { get; private set; }

    /// <summary>Holes in logs that were filled.</summary>
    public int Repaired { get; set; }

    /// <summary>Records that replicas have fetched because they were far behind.</summary>
    public long Fetched { get; set; }

    /// <summary>Snapshots that replicas have taken.</summary>
    public long Snapshots { get; set; }

    /// <summary>Of them, those taken because a member had to begin from one.</summary>
    public long SnapshotsForMembers { get; set; }

    /// <summary>Snapshots of others that replaced a log.</summary>
    public long Installed { get; set; }

    /// <summary>Starts from a snapshot.</summary>
    public long Restored { get; set; }

    /// <summary>Times that a log was cut.</summary>
    public long Cuts { get; set; }

    /// <summary>A process has recovered from its disk: it must still have whatever was durable.</summary>
    public void Started(NodeWatch watch, RecoveredState recovered)
    {
        watch.Mirror.Follow(watch.Log, (_, _) => { });
        ulong lastTerm = recovered.Log.Terms.Count == 0 ? 0 : recovered.Log.Terms[^1].Term.Value;
        Promises.Recovered(watch.Id, watch.Incarnation, recovered.HardState, lastTerm);
        if (_watches.Find(other => other.Id == watch.Id && other.Incarnation == watch.Incarnation) is { } before)
        {
            _watches.Remove(before);
            LogEntry durable = before.Mirror.At(before.Durable);
            // The core takes a founder's first entry as given before it is written. No commit rests on it.
            bool wasWritten = before.Durable > 1 || before.Log.DurableIndex > LogIndex.Zero;
            bool isShorter = before.Durable > 0 && wasWritten && !IsReplaced(before, watch)
                && !watch.Mirror.Agrees(before.Durable, durable);
            if (watch.IsOfDamagedDisk && watch.Node.HasLostEntries)
                (watch.Owed, watch.OwedUntil) = before.Owed is { } owed && before.Node.HasLostEntries
                    ? (owed, before.OwedUntil)
                    : (before.Mirror, before.Durable);
            else if (isShorter)
            {
                throw new Violation("durable survives",
                    $"{watch.Id} had {before.Durable} durable and comes back with {watch.Mirror.Last}");
            }
        }
        _watches.Add(watch);
        Situations.NoteIf(watch.Node.Configuration.Previous is not null, Situation.RestartInJointConfiguration);
        AfterStep(watch);
    }

    /// <summary>
    /// A process sends a message. Whoever has lost what it acknowledged must have got back what is committed of it
    /// before it votes or campaigns.
    /// </summary>
    public void Spoke(NodeWatch watch, byte[] header)
    {
        if (watch.Owed is not { } owed || (PeerMessageType)header[7] is not (PeerMessageType.VoteRequest
            or PeerMessageType.VoteResponse or PeerMessageType.PreVoteRequest or PeerMessageType.PreVoteResponse)
            || !PeerCodec.TryDecode(header, default, out PeerMessage message, out _)
            || message.Message is VoteResponse { Granted: false } or PreVoteResponse { Granted: false })
            return;
        ulong index = Math.Min(watch.OwedUntil, Committed.Last);
        while (index > 0 && owed.At(index) != Committed.At(index))
            index--;
        if (index > 0 && !watch.Mirror.Agrees(index, Committed.At(index)))
            throw new Violation("no vote without what was acknowledged",
                $"{watch.Id} had entry {index} durable, has lost it, and sends {message.Message}");
    }

    /// <summary>A process has done a round of work.</summary>
    public void AfterStep(NodeWatch watch)
    {
        RaftNode node = watch.Node;
        watch.Mirror.Follow(watch.Log, (index, entry) => Drop(watch, index, entry));
        Require(node.Term.Value >= watch.Term, "the term never falls", watch, node.Term.Value);
        Require(node.Commit.Value >= watch.Commit, "the commit index never falls", watch, node.Commit.Value);
        Require(node.Commit.Value <= watch.Mirror.Last, "committed entries are there", watch, node.Commit.Value);
        Require(
            node.DurableIndex.Value <= watch.Mirror.Last, "durable entries are there", watch, node.DurableIndex.Value);
        Require(node.ConfigurationIndex.Value == watch.Mirror.LastConfiguration,
            "the last configuration of the log is active", watch, node.ConfigurationIndex.Value);
        watch.Durable = node.DurableIndex.Value;
        bool leads = node.Role == Role.Leader;
        Match(watch);
        if (leads)
            CheckLeader(watch, isNew: !watch.Led || node.Term.Value != watch.Term);
        if (node.Commit.Value > watch.Commit)
            CheckCommit(watch, leads && watch.Led && node.Term.Value == watch.Term);
        if (leads)
            CheckChanges(watch);
        NoteSituations(watch, leads);
        watch.Configuration = node.Configuration;
        watch.Term = node.Term.Value;
        watch.Commit = node.Commit.Value;
        watch.Led = leads;
    }

    /// <summary>
    /// Whether a snapshot has replaced a log that did not hold it: a committed one, which the log was wrong about or
    /// had not reached.
    /// </summary>
    private bool IsReplaced(NodeWatch before, NodeWatch watch)
    {
        ulong index = watch.Mirror.Base;
        if (index == 0 || before.Mirror.Agrees(index, watch.Mirror.At(index)))
            return false;
        if (watch.Mirror.At(index) != Committed.At(index))
            throw new Violation("a snapshot is committed", $"{watch.Id} begins behind {index}, which is not committed");
        return true;
    }

    private void CheckNonVoters(NodeWatch leader)
    {
        foreach (Chorus.Raft.Member member in leader.Node.Configuration.Members)
        {
            if (!member.IsNonVoter && leader.Configuration.Find(member.Id) is { IsNonVoter: true }
                && !Promoted.Contains(member.Id.Value))
                throw new Violation("a non-voter stays one", $"{leader.Id} has made {member.Id} a {member.Kind}");
        }
    }

    private void NoteSituations(NodeWatch watch, bool leads)
    {
        RaftNode node = watch.Node;
        bool isJoint = node.Configuration.Previous is not null;
        IsJoint = leads ? isJoint : IsJoint;
        bool isElected = leads && (!watch.Led || node.Term.Value != watch.Term);
        int voters = node.Configuration.Voters.Count;
        bool isHandingOver = leads && !node.TransferTarget.IsNone;
        Situations.NoteIf(isElected && isJoint, Situation.ElectionInJointConfiguration);
        Situations.NoteIf(isElected && voters >= 5, Situation.ElectionAmongFiveOrMore);
        Situations.NoteIf(isElected && voters >= 7, Situation.ElectionAmongSevenOrMore);
        Situations.NoteIf(
            leads && isJoint && node.Commit.Value > watch.Commit, Situation.CommitInJointConfiguration);
        Situations.NoteIf(watch.Led && !leads && isJoint, Situation.LeaderLostInJointConfiguration);
        Situations.NoteIf(
            node.ConfigurationIndex.Value < watch.ConfigurationIndex, Situation.ConfigurationRolledBack);
        Situations.NoteIf(isHandingOver && watch.HeldLease, Situation.LeaseAtTransfer);
        Situations.NoteIf(
            leads && node.Configuration.Find(node.Self) is not { Kind: MemberKind.Voter },
            Situation.LeaderOutsideItsConfiguration);
        Situations.NoteIf(isJoint && node.HasLostEntries, Situation.RepairInJointConfiguration);
        watch.ConfigurationIndex = node.ConfigurationIndex.Value;
        watch.HeldLease = leads && !isHandingOver && watch.HasLease;
    }

    private void CheckLeader(NodeWatch watch, bool isNew)
    {
        ulong term = watch.Node.Term.Value;
        if (!_leaders.TryAdd(term, watch.Id) && _leaders[term] != watch.Id)
            throw new Violation("election safety", $"{_leaders[term]} and {watch.Id} both lead term {term}");
        if (isNew)
        {
            RequireComplete(watch, Committed.LastBefore(term));
            RequireNoLease(watch);
        }
        if (!isNew && !ReferenceEquals(watch.Configuration, watch.Node.Configuration))
            CheckNonVoters(watch);
        if (term >= _newest.Term)
            _newest = (term, watch.Node.Configuration);
        CheckTime(watch, isNew);
        StepsWithLease += watch.HasLease ? 1 : 0;
        foreach (PeerStatus peer in watch.Node.Peers)
        {
            if (peer.Match > LogIndex.Zero && !MayHave(watch, peer))
                throw new Violation("what a leader counts is there",
                    $"{watch.Id} in term {term} counts on entry {peer.Match} at {peer.Id}, which does not have it");
        }
    }

    // Whatever happens to its wall clock. It may have stood still between an entry and this look.
    private void CheckTime(NodeWatch watch, bool isNew)
    {
        if (isNew || MayTimeJump)
            watch.LedFrom = (watch.Log.LastIndex.Value, watch.Log.LastTimeMicros, watch.MonotonicMicros);
        if (watch.LedFrom.Index == watch.Log.LastIndex.Value)
            return;
        long passed = watch.MonotonicMicros - watch.LedFrom.Monotonic;
        long written = watch.Log.LastTimeMicros - watch.LedFrom.TimeMicros;
        watch.LedFrom = watch.LedFrom with { Index = watch.Log.LastIndex.Value };
        if (written >= ClockSteps.StepMicrosMin
            && HaveClocksReached(watch.Node.Configuration, watch.Log.LastTimeMicros))
        {
            CheckTime(watch, isNew: true);
            return;
        }
        if (written > passed + (passed / TimeNote.CorrectionPart) + StandstillMicrosMax
            || written < passed - (passed / TimeNote.CorrectionPart) - StandstillMicrosMax)
        {
            throw new Violation("time in the log passes like time",
                $"{watch.Id} has led for {passed} us and its entries say {written}");
        }
    }

    // Who is in a newer term may have dropped it since, and a damaged disk may have lost it.
    private bool MayHave(NodeWatch leader, in PeerStatus peer)
    {
        ulong incarnation = leader.Node.Configuration.Find(peer.Id)?.Incarnation ?? 0;
        ulong match = peer.Match.Value;
        // What its own log no longer has is committed.
        LogEntry entry = match < leader.Mirror.Base ? Committed.At(match) : leader.Mirror.At(match);
        foreach (NodeWatch other in _watches)
        {
            if ((incarnation == 0 || incarnation == other.Incarnation) && other.Id == peer.Id.Value
                && (other.Node.Term > leader.Node.Term || other.IsOfDamagedDisk
                    || (other.Durable >= match && other.Mirror.Agrees(match, entry))))
                return true;
        }
        return false;
    }

    private void RequireNoLease(NodeWatch leader)
    {
        foreach (NodeWatch other in _watches)
        {
            if (other != leader && other.Node.Term < leader.Node.Term && other.HasLease)
            {
                throw new Violation("nobody is elected during a lease",
                    $"{leader.Id} leads term {leader.Node.Term}, {other.Id} has a lease in term {other.Node.Term}");
            }
        }
    }

    private void CheckChanges(NodeWatch watch)
    {
        // Not by the leader's own commit index: after a restart it has forgotten how much was committed.
        if (watch.Mirror.ConfigurationIndexes is [.., ulong previous, _])
            Require(previous <= Committed.Last, "one configuration change at a time", watch, previous);
    }

    private void CheckCommit(NodeWatch watch, bool asLeader)
    {
        RaftNode node = watch.Node;
        ulong commit = node.Commit.Value;
        ulong known = Math.Min(commit, Committed.Last);
        if (watch.Mirror.At(known) != Committed.At(known))
            throw new Violation("state machine safety", $"{watch.Id} commits another entry {known} than was committed");
        if (asLeader)
        {
            Require(watch.Mirror.At(commit).Term == node.Term.Value,
                "a leader commits through an entry of its own term", watch, commit);
        }
        if (commit <= Committed.Last)
            return;
        while (Committed.Last < commit)
            Committed.Add(watch.Mirror.At(Committed.Last + 1), node.Term.Value);
        // A change may have been appended behind the commit in the same step, so the members before it count as well.
        if (!IsOnQuorum(watch.Node.Configuration, commit) && !IsOnQuorum(watch.Configuration, commit))
        {
            throw new Violation("committed means durable on a quorum",
                $"{watch.Id} commits {commit} in term {node.Term} without a quorum of {node.Configuration}");
        }
        foreach (NodeWatch other in _watches)
        {
            if (other.Led && other.Term > node.Term.Value)
                RequireComplete(other, commit);
        }
    }

    private void RequireComplete(NodeWatch leader, ulong index)
    {
        if (index > 0 && !leader.Mirror.Agrees(index, Committed.At(index)))
        {
            throw new Violation("leader completeness",
                $"{leader.Id} leads term {leader.Node.Term} without entry {index}, committed before");
        }
    }

    private bool IsOnQuorum(Configuration configuration, ulong index) =>
        IsOnMajority(configuration, index)
        && (configuration.Previous is not { } previous || IsOnMajority(previous, index));

    private bool IsOnMajority(Configuration configuration, ulong index)
    {
        int durable = 0;
        foreach (Chorus.Raft.Member member in configuration.Members)
            durable += member.Kind == MemberKind.Voter && IsDurableAt(member, index) ? 1 : 0;
        return durable > configuration.Voters.Count / 2;
    }

    private bool IsDurableAt(Chorus.Raft.Member member, ulong index)
    {
        foreach (NodeWatch watch in _watches)
        {
            bool isMember = (member.Incarnation == 0 || member.Incarnation == watch.Incarnation)
                && watch.Id == member.Id.Value;
            if (isMember && (IsDurableAt(watch, index) || WasDurableAt(watch, index)))
                return true;
        }
        return false;
    }

    private bool IsDurableAt(NodeWatch watch, ulong index) =>
        watch.Durable >= index && watch.Mirror.Agrees(index, Committed.At(index));

    // An acknowledgement may be under way while the disk loses the entry: the leader cannot know of it. It commits only
    // through entries of its own term, and whoever has lost some has left that term, so nothing newer counts by this.
    private bool WasDurableAt(NodeWatch watch, ulong index) =>
        watch.Owed is { } owed && watch.OwedUntil >= index && owed.Agrees(index, Committed.At(index));

    // Only what is durable: the only voter of a cluster may forget the rest in a crash, its term included, and nobody
    // has seen it.
    private void Match(NodeWatch watch)
    {
        for (; watch.Matched < watch.Durable; watch.Matched++)
        {
            ulong index = watch.Matched + 1;
            LogEntry entry = watch.Mirror.At(index);
            if (!_chains.TryAdd((index, entry.Term), entry.Chain) && _chains[(index, entry.Term)] != entry.Chain)
                throw new Violation("log matching",
                    $"{watch.Id} has another entry {index} of term {entry.Term} than others");
        }
    }

    private void Drop(NodeWatch watch, ulong index, LogEntry entry)
    {
        Dropped++;
        watch.Matched = Math.Min(watch.Matched, index - 1);
        // A node that still obeys an older leader was not of the quorum that committed in a later term.
        if (index <= Committed.LastBefore(watch.Node.Term.Value + 1) && Committed.At(index) == entry)
            throw new Violation("committed entries stay", $"{watch.Id} drops entry {index}, which is committed");
    }

    private static void Require(bool holds, string invariant, NodeWatch watch, ulong value)
    {
        if (!holds)
            throw new Violation(invariant,
                $"{watch.Id} in term {watch.Node.Term}: {value}, was {watch.Term}/{watch.Commit}");
    }
}

/// <summary>An invariant of the whole cluster does not hold.</summary>
/// <param name="invariant">Its name.</param>
/// <param name="message">How it is broken.</param>
internal sealed class Violation(string invariant, string message) : Exception($"{invariant}: {message}")
{
    /// <summary>Name of the invariant.</summary>
    public string Invariant { get; } = invariant;
}
