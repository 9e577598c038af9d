using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Store;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>How a port reaches the replica that it reads from.</summary>
internal enum PortLink
{
    Call,
    Socket,
}

/// <summary>The production sources of a port that reads from one replica. It checks all that they return.</summary>
internal sealed class SimulatedPort : ITopicPages, ICommandClient
{
    private readonly TopicCaller _caller;
    private readonly SimulatedNode _node;
    private readonly PortLink _link;
    private readonly Action<Action> _resume;
    private readonly SemaphoreSlim _diskTurn = new(1);

    /// <param name="caller">Its connection.</param>
    /// <param name="node">The replica.</param>
    /// <param name="link">The way there.</param>
    /// <param name="resume">Runs code that continues tasks.</param>
    public SimulatedPort(TopicCaller caller, SimulatedNode node, PortLink link, Action<Action> resume)
    {
        (_caller, _node, _link, _resume) = (caller, node, link, resume);
        Time = new SimulatedTime(() => caller.NowMicros, Later);
    }

    public TimeProvider Time { get; }

    public bool MayLag => false;

    /// <summary>The first failure of a source. It is kept here, because nobody may await that read any more.</summary>
    public Exception? Failure { get; private set; }

    private TopicReads? Reads => _node.Process is { IsUp: true } process ? process.Replica.Store.Topics!.Reads : null;

    private TopicState State => _node.Process!.StateMachine.Topics!.State;

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => TopicResponses
        .ListOf(await ReadAsync(TopicCommand.Query(topic, new TopicQuery()), cancellation)).FirstOrDefault();

    public TieredPartition Open(string topic) => new(new CheckedSource(this, topic));

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
        throw new NotSupportedException();

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
    {
        var command = new StoreCommand(query.Span);
        byte[] sent = query.ToArray();
        TopicFetch? fetch = command.Operation == KvCommand.Types.Operation.TopicFetch
            ? TopicFetch.Parser.ParseFrom(command.TopicBody)
            : null;
        var answered = new TaskCompletionSource<ClientResult>();
        long waitMicros = (fetch?.WaitMs ?? 0) * 1_000L;
        _caller.Read(_node.ClientAddress, sent, waitMicros, result => _resume(() => answered.SetResult(result)));
        return new(answered.Task);
    }

    /// <summary>No fetch may wait at the replica for a message that is there.</summary>
    public void CheckWaits()
    {
        foreach (PendingFetch pending in Reads?.Waits.Waiting ?? [])
        {
            // The messages of a compacted topic also wait for a proof of freshness.
            if (pending.Fetch is { BytesMin: <= 1, NotBeforeMicros: 0 } fetch
                && State.Find(pending.Topic) is { IsCompacted: false }
                && NewsOf(pending.Topic, fetch) is [var late, ..])
                throw new Violation("an append ends the wait", $"{_node.Name} has news in {late}, but {fetch} waits");
        }
    }

    private void Later(long micros, Action action) => _caller.Later(micros, () => _resume(action));

    // The partitions in which the replica has messages after the positions of a fetch.
    private uint[] NewsOf(string name, TopicFetch fetch)
    {
        if (Reads is null || State.Find(name) is not { } topic || topic.Id != fetch.TopicId)
            return [];
        return
        [
            .. fetch.Positions().Where(at => at.Offset < topic.Partitions[at.Partition].End).Select(at => at.Partition),
        ];
    }

    private IPageSource SourceOf(string topic)
    {
        if (_link == PortLink.Call && Reads is { } reads)
        {
            // A thread does not outlive its process.
            void Post(Action work) => Later(1, () => (Reads == reads ? work : null)?.Invoke());
            return new LocalSource(reads, topic, _diskTurn, Time) { Post = Post };
        }
        return new RemoteSource(this, topic);
    }

    private async ValueTask<ReadResult> ReadCheckedAsync(string topic, TopicFetch fetch, CancellationToken stop)
    {
        (TopicReads? reads, long sentMicros) = (Reads, _caller.NowMicros);
        uint[] news = NewsOf(topic, fetch);
        ReadResult read = await SourceOf(topic).ReadAsync(fetch, stop);
        foreach (ReadResult one in read.All.Where(one => one.Page.Bytes > 0))
            CheckPage(fetch, one, sentMicros);
        IEnumerable<uint> told = read.All.Where(one => one.Outcome != ReadOutcome.AtEnd).Select(one => one.Partition);
        if (reads == Reads && read.Page.Head.TopicId != 0 && news.Except(told).Any())
            throw new Violation("a fetch reports all partitions with news", $"{_node.Name} omits some of {fetch}");
        return read;
    }

    private void CheckPage(TopicFetch all, ReadResult read, long sentMicros)
    {
        if (!all.Positions().Contains((read.Partition, read.Offset))
            || (read.Page.Head.TopicId != 0 && read.Page.Head.TopicId != all.TopicId))
            throw new Violation("a fetch gets what it has asked for", $"{all} gets {read.Page.Head}");
        TopicFetch fetch = all.At((read.Partition, read.Offset));
        var page = new TopicPage(read.Page.Head);
        page.Batches.AddRange(read.Page.Batches.Select(batch => new TopicBatch
        {
            Offset = batch.Offset,
            TimeMicros = batch.TimeMicros,
            Messages = ByteString.CopyFrom(batch.Messages.Span),
            Codec = (uint)batch.FormerCodec,
        }));
        _caller.Ledger.CheckPage(_node.ClientAddress, fetch, page);
        if (page.Compacted)
            _caller.Ledger.Compaction.CheckAge(_node.ClientAddress, fetch, page, sentMicros);
    }

    private sealed class CheckedSource(SimulatedPort port, string topic) : IPageSource
    {
        public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
        {
            try
            {
                return await port.ReadCheckedAsync(topic, fetch, cancellation);
            }
            catch (Exception error)
            {
                port.Failure ??= error;
                throw;
            }
        }
    }
}
