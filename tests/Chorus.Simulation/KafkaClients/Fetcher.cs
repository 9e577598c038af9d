using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// The positions of one consumer, with <c>auto.offset.reset=earliest</c>. With leader epochs it validates them as
/// Java's client and librdkafka since 2.1 do: whenever they are new to it, and whenever it learns of a new epoch.
/// </summary>
internal sealed class Fetcher(KafkaWorld world, ReadLedger ledger, SeededRandom random)
{
    private readonly SortedDictionary<int, Position> _positions = [];
    private int _epoch = KafkaEpochs.None;
    private bool _isValid;

    public Connections Connections { get; } = new(world, random);

    public IReadOnlyCollection<Position> Positions => _positions.Values;

    /// <summary>The topic as it was last seen; null before the first response.</summary>
    public TopicInfo? Topic { get; private set; }

    /// <summary>Begins to read a partition.</summary>
    public void Seek(Position position)
    {
        _positions[position.Partition] = position;
        _isValid = false;
    }

    /// <summary>Forgets the positions of all other partitions.</summary>
    public void KeepOnly(int[] partitions)
    {
        foreach (int partition in _positions.Keys.Except(partitions).ToArray())
            _positions.Remove(partition);
    }

    /// <summary>Sends one request, and hands the messages to the application.</summary>
    /// <returns>Whether it was a fetch, and every partition was served.</returns>
    public async Task<bool> PollAsync()
    {
        if (Connections.Find() is not { } connection)
            return false;
        Position[] asked = [.. Positions];
        if (world.HasEpochs && !_isValid)
        {
            Validate(await connection.AskAsync(() => connection.Reads.EndEpochsAsync(asked)));
            return false;
        }
        int epoch = _epoch;
        if (await connection.AskAsync(() => connection.Reads.FetchAsync(asked, epoch)) is not { } response)
        {
            Connections.Refresh();
            return false;
        }
        Topic = response.Topic;
        // A rebalance may have taken a partition away meanwhile.
        foreach (Fetched fetched in response.Partitions.Where(one => Positions.Contains(one.Asked)))
            Take(fetched);
        return response.Partitions.All(fetched => fetched.Error == KafkaError.None);
    }

    private void Validate(TopicResponse<Position>? ends)
    {
        if (ends is null)
        {
            Connections.Refresh();
            return;
        }
        foreach (Position end in ends.Partitions)
        {
            if (end.Offset < _positions.GetValueOrDefault(end.Partition)?.Offset)
                _positions[end.Partition] = end;
        }
        Topic = ends.Topic;
        _epoch = KafkaEpochs.Of(ends.Topic);
        _isValid = true;
    }

    private void Take(Fetched fetched)
    {
        int partition = fetched.Asked.Partition;
        _isValid &= fetched.Error != KafkaError.FencedLeaderEpoch;
        if (fetched.Error == KafkaError.OffsetOutOfRange)
            _positions[partition] = new Position(partition, Offset: 0, KafkaEpochs.None);
        if (fetched.Messages.Length == 0)
            return;
        world.Trace.Add(ledger.Name, "reads", (ulong)partition, (ulong)fetched.Asked.Offset);
        ledger.Handle(fetched.Messages);
        int epoch = world.HasEpochs ? KafkaEpochs.Of(Topic!) : KafkaEpochs.None;
        _positions[partition] = new Position(partition, fetched.Asked.Offset + fetched.Messages.Length, epoch);
    }
}
