using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Shards;
using Kind = Chorus.Common.Protocol.KafkaCommit.Types.Kind;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Checks that a group's offsets pass no unread message, and go back only if a member asks.</summary>
internal sealed class OffsetLedger
{
    public const string Group = "readers";

    private readonly KafkaWorld _world;

    // When a member has last sent each offset.
    private readonly Dictionary<(string Member, int Generation, uint Partition, long Offset), long> _sent = [];
    private readonly Dictionary<uint, Stored> _stored = [];
    private TopicContents? _topic;
    private bool _isReplacement;
    private bool _isEvicted;
    private long _commits;

    public OffsetLedger(KafkaWorld world)
    {
        _world = world;
        Reads = new ReadLedger(world, Group);
        world.Store.Ledger.CommandApplied += Applied;
    }

    /// <summary>What the members have got together.</summary>
    public ReadLedger Reads { get; }

    /// <summary>A member is about to commit a position; returns its part of the request.</summary>
    public KafkaPartition Ask(KafkaCaller caller, Position position)
    {
        var offset = new KafkaOffset { Partition = (uint)position.Partition, Offset = position.Offset };
        if (position.Epoch != KafkaEpochs.None)
            offset.LeaderEpoch = position.Epoch;
        _sent[(caller.Id, caller.Generation, offset.Partition, offset.Offset)] = ++_commits;
        return new KafkaPartition(KafkaWorld.Topic, offset);
    }

    /// <summary>A commit is acknowledged that was sent after its topic had been created.</summary>
    public void CheckRead(TopicContents topic, KafkaPartition[] partitions)
    {
        foreach (KafkaOffset offset in partitions.Select(one => one.Offset))
        {
            List<StoredMessage> messages = topic.Partitions[(int)offset.Partition];
            if (offset.Offset > messages.Count || !messages.Take((int)offset.Offset).All(Reads.HasHandled))
                throw new Violation("no commit passes an unread message", $"{offset} is acknowledged");
        }
    }

    private void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (command.Operation != KvCommand.Types.Operation.KafkaCommit)
            return;
        KafkaCommit commit = KafkaCommit.Parser.ParseFrom(command.TopicBody);
        KafkaGroupError error = KafkaGroupReply.Parser.ParseFrom(applied.Answer).Error;
        _world.Trace.Add(cluster.Name, "applies a commit", detail: $"{commit}: {error}");
        _world.Seen.NoteIf(error == KafkaGroupError.CoordinatorLoadInProgress, Situation.LateCommitRefused);
        if (error != KafkaGroupError.None)
            return;
        if (_topic != _world.Messages.Contents)
        {
            _topic = _world.Messages.Contents;
            _isReplacement = _world.HasRecreated;
            _stored.Clear();
        }
        if (commit.Files != cluster.State.Topics.Find(KafkaWorld.Topic)!.Files)
            throw new Violation("no commit reaches another topic", $"{commit} is stored");
        if (commit.Kind == Kind.Forget || commit.Caller.Id.Length == 0)
        {
            Forgotten(cluster, commit);
            return;
        }
        _isEvicted = false;
        foreach (KafkaOffset offset in commit.Offsets)
            Store(commit, offset);
    }

    private void Forgotten(SimulatedGroup cluster, KafkaCommit commit)
    {
        bool isEviction = commit.Offsets[0].Offset < 0;
        // The second step of an eviction removes only the consumer, which has no offsets any more.
        if (isEviction && _isEvicted)
            return;
        _isEvicted = isEviction;
        if (isEviction ? cluster.State.Topics.KafkaGroups!.MembersOf(Group) > 0 : !_isReplacement)
            throw new Violation("no offset goes back unasked", $"a door stores {commit}");
        _world.Seen.Note(isEviction ? Situation.IdleGroupEvicted : Situation.GroupRewound);
        _stored.Clear();
    }

    private void Store(KafkaCommit commit, KafkaOffset offset)
    {
        long sent = _sent[(commit.Caller.Id, commit.Caller.Generation, offset.Partition, offset.Offset)];
        Stored? before = _stored.GetValueOrDefault(offset.Partition);
        _stored[offset.Partition] = new Stored(offset.Offset, sent);
        if (before is not null && offset.Offset < before.Offset && sent <= before.Sent)
            throw new Violation("no offset goes back unasked", $"{commit} replaces offset {before.Offset}");
    }

    private sealed record Stored(long Offset, long Sent);
}
