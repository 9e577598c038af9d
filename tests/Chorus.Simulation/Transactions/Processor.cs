using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Transactions;

/// <summary>
/// An instance of an application like Kafka Streams: it restores a changelog, reads its group's offset, and then
/// extends both in transactions. It takes the input from the other instance, which goes on as a zombie.
/// </summary>
/// <param name="world">The cluster.</param>
/// <param name="ledger">Checks its transactions.</param>
/// <param name="id">Its transactional id.</param>
/// <param name="members">The member ids that all instances have used.</param>
internal sealed class Processor(KafkaWorld world, TransactionLedger ledger, string id, List<string> members)
{
    public const string Group = "processors";

    private readonly SeededRandom _random = world.Store.World.Random.Fork();
    private TransactionalClient _client = null!;

    /// <summary>Works until the faults end.</summary>
    public async Task RunAsync()
    {
        while (world.IsRunning)
        {
            await TryProcessAsync();
            await world.DelayAsync(_random.Between(10_000, 400_000));
        }
    }

    /// <summary>Takes the input and works until something fails; true if it has committed after the faults.</summary>
    public async Task<bool> TryProcessAsync()
    {
        if (_client is not { HasEnded: false })
        {
            _client = new TransactionalClient(world, ledger, _random, id);
            await _client.InitAsync();
        }
        ulong files = ledger.InputFiles;
        if (_client.HasEnded || files == 0 || await JoinAsync() is not { } caller)
            return false;
        ProcessorState state = await RestoreAsync(files);
        if (files != ledger.InputFiles)
            return false;
        while (await _client.TryCommitAsync(NextTransaction(caller, state)))
        {
            if (!world.IsRunning)
                return true;
            state = new ProcessorState(files, state.Position + 1, state.ChangelogEnd + 1);
            await world.DelayAsync(_random.Exponential(30_000));
        }
        return false;
    }

    private ModelTransaction NextTransaction(KafkaCaller caller, ProcessorState state)
    {
        ModelTransaction transaction = ledger.Add(
            number => new(number) { Group = Group, Caller = caller, Offset = state.Position + 1, Basis = state });
        ledger.AddBatch(transaction, new Lane(TransactionOperator.Changelog, 0), count: 1, valueBytes: 1);
        return transaction;
    }

    // Null unless it leads its generation, and so has the input.
    private async Task<KafkaCaller?> JoinAsync()
    {
        KafkaMember[] others = [.. members.TakeLast(8).Select(other => new KafkaMember { Id = other })];
        var member = new KafkaMember { Id = $"member{members.Count}", SessionMs = 60_000, RebalanceMs = 200 };
        member.Protocols.Add(new KafkaProtocol
        {
            Name = "range",
            Metadata = ByteString.CopyFrom(ConsumerSubscription.EncodeWhole([TransactionOperator.Input])),
        });
        members.Add(member.Id);
        KafkaCaller? caller = null;
        KafkaError error = await _client.AskOnceAsync(async (link, _) =>
        {
            await link.Groups.LeaveAsync(Group, others);
            var step = new KafkaGroupStep
            {
                Kind = KafkaGroupStep.Types.Kind.Add,
                ProtocolType = ConsumerSubscription.ProtocolType,
                Member = member.Clone(),
            };
            KafkaGroupReply joined = await link.Groups.JoinAsync(Group, step);
            if (joined.Error != KafkaGroupError.None || joined.Groups[0].Leader != member.Id)
                return default;
            caller = new KafkaCaller { Id = member.Id, Generation = joined.Groups[0].Generation };
            var assigned = new KafkaMember { Id = member.Id, Assignment = ByteString.CopyFromUtf8("0") };
            return new((KafkaError)(await link.Groups.SyncAsync(Group, caller, [assigned])).Error);
        });
        return error == KafkaError.None ? caller : null;
    }

    // Streams asks for the end first. An application without state relies on the offset alone.
    private async Task<ProcessorState> RestoreAsync(ulong files)
    {
        ulong? end = _random.Chance(0.5) ? await FindEndAsync() : null;
        long position = await FindPositionAsync();
        return new ProcessorState(files, position, end ?? await FindEndAsync());
    }

    private async Task<ulong> FindEndAsync()
    {
        ulong end = 0;
        await _client.AskAsync(async (link, _) =>
        {
            byte[] query = TopicCommand.Query(TransactionOperator.Changelog, new TopicQuery { EndsInDoubt = true });
            ClientResult result = await link.Door.ReadAsync(query);
            if (!result.IsOk || link.IsClosed)
                return new(KafkaError.NotLeaderOrFollower);
            TopicInfo topic = TopicList.Parser.ParseFrom(result.Payload.Span).Topics[0];
            end = topic.Partitions[0].End;
            world.Seen.NoteIf(topic.Partitions[0].EndInDoubt, Situation.EndInDoubt);
            return new(topic.Partitions[0].EndInDoubt ? KafkaError.LeaderNotAvailable : KafkaError.None);
        });
        return end;
    }

    private async Task<long> FindPositionAsync()
    {
        long position = 0;
        await _client.AskAsync(async (link, _) =>
        {
            var partition = new KafkaPartition(TransactionOperator.Input, new KafkaOffset());
            await new KafkaCommits(link.Door).FetchAsync(Group, [partition], default);
            if (!link.IsClosed)
                position = Math.Max(0, partition.Offset.Offset);
            world.Seen.NoteIf(partition.IsHeld, Situation.HeldOffsetAwaited);
            return new(partition.IsHeld ? KafkaError.UnstableOffsetCommit : (KafkaError)partition.Error);
        });
        return position;
    }
}
