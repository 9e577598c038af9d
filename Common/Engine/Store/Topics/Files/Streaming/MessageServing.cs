using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Sends a Logger the messages of all partitions, old and new: decides when a chunk is due, and what it says about the
/// topics. See "The message stream" in docs/design/copying.md. Used by the transfer thread.
/// </summary>
internal sealed class MessageServing : PacedServing
{
    /// <summary>The most partitions that a Logger may name when it opens a stream.</summary>
    public const int PositionsMax = 4 * TopicLimits.AllPartitionsMax;

    private const long StatusMicros = 1_000_000;

    // New messages wait this long after the last chunk, so that they share the cost of the next one.
    private const long UrgentPauseMicros = 4_000;
    private const long UsualPauseMicros = 100_000;

    // Half of the credit. On a very long link, denser chunks would use it up and then stall.
    private const int ChunksPerRoundTripMax = 32;

    // A catalog is built under the lock, so a burst of new topics must not cause one for each.
    private const long CatalogMicrosPerPartition = 200;
    private const long CatalogPauseMicrosMax = 200_000;

    private const int IdleBufferBytesMax = 64 << 10;

    private readonly IMessageSource _source;
    private readonly int _chunkBytes;
    private readonly IClock _clock;
    private readonly MarkSet _marks;
    private readonly StreamPositions _positions;
    private readonly ReferenceWriter _references;
    private readonly StreamWindow _window = new();
    private ArrayBufferWriter<byte> _body = new();
    private StreamCatalog? _catalog;
    private long _bodyNeededAtMicros;
    private int _positionsMax = PositionsMax;
    private bool _hasBegun;
    private bool _isUrgent;
    private ulong _deletedAfter;
    private ulong _follows;
    private ulong _chunks;
    private long _sentAtMicros = long.MinValue / 2;
    private long _catalogAtMicros = long.MinValue / 2;

    public MessageServing(IMessageSource source, int chunkBytes, IClock clock, Action wake)
    {
        _source = source;
        _chunkBytes = chunkBytes;
        _clock = clock;
        _marks = new MarkSet(wake);
        _positions = new StreamPositions(source);
        _references = new ReferenceWriter(source);
        lock (source.Lock)
            source.Marks.Add(_marks);
    }

    public override long DueMicros
    {
        get
        {
            if (!_hasBegun)
                return long.MaxValue;
            long dueMicros = _sentAtMicros + StatusMicros;
            if (!_window.HasRoom(_clock.MonotonicMicros))
                return dueMicros;
            if (_positions.HasMore)
                return _sentAtMicros;
            if (_marks.HasCatalog)
                dueMicros = Math.Min(dueMicros, _catalogAtMicros);
            return _marks.HasPartitions ? Math.Min(dueMicros, _sentAtMicros + PauseMicros) : dueMicros;
        }
    }

    private long PauseMicros =>
        Math.Max(_isUrgent ? UrgentPauseMicros : UsualPauseMicros, _window.RoundTripMicros / ChunksPerRoundTripMax);

    public override Refusal? Follow(ReadOnlySpan<byte> body)
    {
        if (MessageFollow.Parser.ParseOrNull(body) is not { } follow || follow.Number != ++_follows)
            return Refusal.BadRequest("The body is not the next MessageFollow");
        foreach (FollowedPartition partition in follow.Partitions)
            _positions.Set(partition);
        if (_positions.Count > _positionsMax)
            return Refusal.BadRequest($"A stream takes the positions of at most {PositionsMax} partitions");
        // A later value may come from another source's catalog, whose deleted topics this stream has yet to send.
        if (!_hasBegun)
        {
            _deletedAfter = follow.DeletedAfter;
            _positions.ForgottenUntil = follow.ForgottenUntil;
            _catalog = follow.TakesDifferences ? new StreamCatalog() : null;
        }
        _hasBegun |= !follow.More;
        _isUrgent = follow.Urgent;
        _references.FirstIndex = follow.ReferencesFrom;
        return null;
    }

    public override void NoteCredit(uint chunks) => _window.NoteCredit(chunks, _clock.MonotonicMicros);

    public override ServingStep Step(
        LogExtent extent, long heldBytesMax, scoped ref TransferHeader header, out ReadOnlySpan<byte> body)
    {
        body = default;
        long now = _clock.MonotonicMicros;
        bool hasRoom = _window.HasRoom(now);
        if (DescribeChanges(withCatalog: hasRoom && _marks.HasCatalog && now >= _catalogAtMicros) is not { } chunk)
        {
            Refusal = Refusal.NotServed("This node serves no messages now", "Ask another node");
            return ServingStep.Refused;
        }
        ResetBody(now);
        // A large catalog and a large batch together could exceed the limit on frames.
        if (!chunk.Catalog.Unchanged)
            TakeCatalog(chunk.Catalog, now);
        else if (hasRoom)
            _positions.Fill(chunk, _body, Math.Min(_chunkBytes, _window.Bytes / 4));
        _references.Shorten(chunk, _body);
        chunk.Drained = !_positions.HasMore;
        _catalog?.Shorten(chunk);
        int batchBytes = _body.WrittenCount;
        chunk.WriteTo(_body);
        body = _body.WrittenSpan;
        header = header with { Count = 1, Position = batchBytes, Chain = Crc32C.Compute(body[batchBytes..]) };
        StepBytes = body.Length;
        _window.NoteSent(body.Length, now);
        _sentAtMicros = now;
        return ServingStep.Chunk;
    }

    public override void End()
    {
        lock (_source.Lock)
            _source.Marks.Remove(_marks);
    }

    // The marks are cleared in the same hold of the lock in which the ranges and the index are read. A mark that was
    // cleared later could stand for a batch beyond the range, which would then wait for its partition's next append.
    private MessageChunk? DescribeChanges(bool withCatalog)
    {
        lock (_source.Lock)
        {
            if (_source.Status() is not { } status)
                return null;
            var chunk = new MessageChunk { Number = ++_chunks, Follows = _follows, Catalog = status };
            if (withCatalog)
            {
                _marks.Clear();
                chunk.Catalog = _source.Catalog(new TopicCatalogRequest { DeletedAfter = _deletedAfter });
                return chunk;
            }
            // The index vouches for all deletions up to it. The Logger would report it, and the replicas would delete
            // the files of a topic of which it has not heard yet.
            chunk.CatalogPending = _marks.HasCatalog;
            if (chunk.CatalogPending)
                status.Index = 0;
            foreach (PartitionKey key in _marks.TakePartitions())
            {
                if (_source.RangeOf(key) is not { } range || !_positions.TryExtend(key, range.End))
                    continue;
                chunk.Ranges.Add(new ChangedRange { Files = key.Files, Partition = key.Number, Range = range });
            }
            return chunk;
        }
    }

    // One large batch must not leave its buffer behind for the life of the stream.
    private void ResetBody(long now)
    {
        if (_body.WrittenCount >= _body.Capacity / 4)
            _bodyNeededAtMicros = _sentAtMicros;
        if (now - _bodyNeededAtMicros >= StatusMicros && _body.Capacity > IdleBufferBytesMax)
            _body = new ArrayBufferWriter<byte>();
        _body.ResetWrittenCount();
    }

    private void TakeCatalog(TopicCatalog catalog, long now)
    {
        _positions.Take(catalog);
        _positionsMax = (2 * PositionsMax) + catalog.Topics.Sum(topic => topic.Partitions.Count);
        _deletedAfter = Math.Max(_deletedAfter, catalog.Deletions?.LastIndex ?? 0);
        _catalogAtMicros =
            now + Math.Clamp(_positions.Count * CatalogMicrosPerPartition, UrgentPauseMicros, CatalogPauseMicrosMax);
    }
}
