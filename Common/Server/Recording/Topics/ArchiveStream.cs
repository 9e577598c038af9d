using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>Writes what a <see cref="MessageServing"/> sends into an archive. Used by one thread.</summary>
/// <remarks>
/// It only appends batches that continue a partition. In every other case it leaves that partition, or all of them, to
/// the fetches of <see cref="ArchiveMirror"/>, which know about gaps, damage and full disks.
/// </remarks>
internal sealed class ArchiveStream(
    ArchiveParts parts, ArchiveCatalogs catalogs, ITransferClientTransport transport, Guid clusterId)
{
    // Keeps a message below the 64 KiB that a transfer port takes.
    private const int PositionsPerFollow = 1_000;

    private const long LongChunkMicros = 1_000_000;

    // A source sends a status every second.
    private static readonly TransferStreamOptions Options = new() { WindowChunks = 64, SilenceMicros = 3_000_000 };

    private readonly TopicArchive _archive = parts.Archive;
    private readonly IClock _clock = parts.Clock;
    private readonly StreamLink _link = new(transport, lane: 1, Options);
    private readonly List<FollowedPartition> _unsent = [];
    private readonly Dictionary<string, SourceHealth> _health = [];

    // The partitions that it has given a new position: the number of the follow that carries that position, and the
    // offset of the failed reference that was the reason, if one was.
    private readonly Dictionary<ArchivedPartition, (ulong Follow, ulong? FailedAt)> _moved = [];

    // The ends of the partitions that lagged after a chunk, and the index that it knew of then.
    private (ulong Chunk, ulong Index, (ArchivedPartition Partition, ulong End)[] Ends) _lagging;
    private StreamCatalog _catalog = new();
    private long _openedAtMicros;
    private long _servedAtMicros;
    private long _chunkAtMicros;
    private ulong _referencesFrom;
    private ulong _follows;
    private ulong _chunks;
    private ulong _writtenChunks;
    private int _uncredited;
    private int _staleChunks;
    private bool _isUrgent;
    private bool _isDrained;

    /// <summary>The address from which it is open; null if it is closed.</summary>
    public string? Source { get; private set; }

    /// <summary>While this holds it returns no credit, so the source soon stops.</summary>
    public bool IsPaused { get; set; }

    /// <summary>When it last ended.</summary>
    public long ClosedAtMicros { get; private set; } = long.MinValue;

    /// <summary>The batches that it has written since the start of the process.</summary>
    public long BytesTotal { get; private set; }

    /// <summary>
    /// <see cref="ArchiveCatalogs.HeardAtMicros"/> when the source last had nothing left to send; null if it has got
    /// further partitions since.
    /// </summary>
    public long? DrainedAtMicros { get; private set; }

    /// <summary>When <see cref="Serve"/> is due although nothing has arrived.</summary>
    public long NextWorkMicros => Math.Min(
        Source is not null && OwesFollow ? _clock.MonotonicMicros + Options.RetryMicros : _link.NextWorkMicros,
        IsPaused ? long.MaxValue : parts.Waiting?.NextWorkMicros ?? long.MaxValue);

    /// <summary>Whether a chunk has been arriving for a while, which closing the stream would throw away.</summary>
    public bool IsInLongChunk => Source is not null && _clock.MonotonicMicros - _chunkAtMicros > LongChunkMicros
        && transport.IsReceiving(Source);

    private bool OwesFollow => _follows == 0 || _unsent.Count > 0;

    /// <summary>Whether it writes a partition. Otherwise fetches do.</summary>
    public bool Carries(ArchivedPartition partition) => Source is not null && partition.LeftStreamAt is null;

    /// <summary>Opens it for all partitions, unless it has just failed at this source.</summary>
    public void Open(string source)
    {
        long now = _clock.MonotonicMicros;
        if (_health.GetValueOrDefault(source)?.IsReady(now) == false)
            return;
        Source = source;
        _openedAtMicros = _servedAtMicros = _chunkAtMicros = now;
        _catalog = new StreamCatalog();
        _follows = _chunks = _writtenChunks = 0;
        _lagging = (0, 0, []);
        _uncredited = _staleChunks = 0;
        foreach (ArchivedPartition partition in _archive.Partitions.OrderBy(one => one is { IsDeleted: true, Lag: 0 }))
        {
            // A partition has one writer, so one that is being fetched stays out until that has ended.
            bool isNamed = _unsent.Count < MessageServing.PositionsMax;
            partition.LeftStreamAt = isNamed ? partition.Backlog?.Attempt?.From : partition.Next;
            if (isNamed)
                _unsent.Add(PositionOf(partition));
        }
        var request = new TransferHeader
        {
            Type = TransferMessageType.Open,
            Content = TransferContent.Messages,
            ClusterId = clusterId,
        };
        _link.Open(source, request, now);
    }

    public void Close()
    {
        if (Source is null)
            return;
        _link.Close();
        transport.Disconnect(Source);
        _unsent.Clear();
        _moved.Clear();
        parts.Waiting?.Clear();
        Source = null;
        DrainedAtMicros = null;
        _isDrained = false;
        ClosedAtMicros = _clock.MonotonicMicros;
    }

    /// <summary>Takes a partition back, if a fetch has brought it past the place at which it had stopped.</summary>
    public void Resume(ArchivedPartition partition)
    {
        if (Source is null || !(partition.Next > partition.LeftStreamAt))
            return;
        partition.LeftStreamAt = null;
        Move(partition, failedAt: null);
    }

    /// <summary>Lets those partitions go that still lag although the source has sent all that it has.</summary>
    /// <remarks>
    /// Another source may have named a later end. Or the archive has removed a deleted topic, and has learned of it
    /// again from a Logger, which takes it for sent. Such a lag would stay for as long as the stream does, and the
    /// replicas would keep all trimmed files meanwhile.
    /// </remarks>
    public void LeaveStuckPartitions()
    {
        // While the log lacks that index, a fetch would bring bytes that are about to cross the link in the log.
        if (!_isDrained || _writtenChunks <= _lagging.Chunk || parts.Waiting?.Policy.IsAwaited(_lagging.Index) == true)
            return;
        foreach ((ArchivedPartition partition, _) in _lagging.Ends.Where(one => one.Partition.Next < one.End))
            partition.LeftStreamAt ??= partition.Next;
        IEnumerable<ArchivedPartition> lagging = _archive.Changes.Lagging.Where(Carries);
        _lagging = (_chunks, catalogs.Index, [.. lagging.Select(partition => (partition, partition.SourceEnd))]);
    }

    /// <summary>Takes what has arrived, up to about one full chunk, and sends what is due.</summary>
    public void Serve()
    {
        if (Source is null)
            return;
        // After a pause of this process, the chunks that have queued up show the topics as they were long ago.
        if (_clock.MonotonicMicros - _servedAtMicros > Options.SilenceMicros)
            _staleChunks = Options.WindowChunks;
        _servedAtMicros = _clock.MonotonicMicros;
        try
        {
            Receive();
            WriteWaiting();
        }
        catch (Exception error) when (_archive.MayRetry(error))
        {
            // A fetch then meets the same error, and reports it.
            Fail(isOwnFault: true);
            return;
        }
        if (_link.State != TransferStreamState.Open)
        {
            Fail(isOwnFault: false);
            return;
        }
        SendFollows();
        if (IsPaused || parts.Waiting is { IsFull: true })
            return;
        _link.Release(_uncredited, _clock.MonotonicMicros);
        _uncredited = 0;
    }

    private static FollowedPartition PositionOf(ArchivedPartition partition) => new()
    {
        Files = partition.Files,
        Partition = (uint)partition.Number,
        Extent = partition.Tail?.Key.First ?? partition.Next,
        Bytes = (uint)(partition.Tail?.Bytes ?? 0),
        Next = partition.Next,
        Stopped = partition.LeftStreamAt is not null,
    };

    private void Move(ArchivedPartition partition, ulong? failedAt)
    {
        _unsent.Add(PositionOf(partition));
        _moved[partition] = (Follow: ulong.MaxValue, failedAt);
        DrainedAtMicros = null;
        _isDrained = false;
    }

    // A stream that fails again and again must leave the fetches time to copy.
    private void Fail(bool isOwnFault)
    {
        long now = _clock.MonotonicMicros;
        long retryMicros = parts.Pace.StreamRetryMicros;
        _health.TryAdd(Source!, new SourceHealth(retryMicros / 2, retryMicros));
        if (!isOwnFault && now - _openedAtMicros >= retryMicros)
            _health[Source!].Succeed();
        else
            _health[Source!].Fail(now);
        Close();
    }

    private void Receive()
    {
        int bytes = 0;
        while (bytes < Options.ChunkBytes / 2)
        {
            long now = _clock.MonotonicMicros;
            if (!transport.TryReceive(out string from, out ReadOnlySpan<byte> frame, out ReadOnlySpan<byte> body))
            {
                _staleChunks = 0;
                _link.Poll(now);
                return;
            }
            bytes += TransferHeader.SizeBytes + body.Length;
            if (!_link.TryTake(from, frame, body, now, out TransferHeader header) || header.Type == default)
                continue;
            if (Decode(header, body) is not { } chunk)
            {
                _link.Distrust("a chunk is damaged or missing");
                return;
            }
            _link.Accept(header);
            _catalog.Expand(chunk);
            _chunkAtMicros = now;
            _chunks++;
            _uncredited++;
            Take(chunk, body[..(int)header.Position]);
        }
    }

    private MessageChunk? Decode(in TransferHeader header, ReadOnlySpan<byte> body)
    {
        if (header is not { Type: TransferMessageType.Chunk, Count: 1 }
            || (ulong)header.Position > (ulong)body.Length)
            return null;
        ReadOnlySpan<byte> description = body[(int)header.Position..];
        if (Crc32C.Compute(description) != header.Chain
            || MessageChunk.Parser.ParseOrNull(description) is not { Catalog: not null } chunk)
            return null;
        bool isSound = chunk.Number == _chunks + 1 && chunk.Ranges.All(changed => changed.Range is not null)
            && ReferenceReader.Fits(chunk, header.Position);
        return isSound ? chunk : null;
    }

    private void Take(MessageChunk chunk, ReadOnlySpan<byte> batches)
    {
        _archive.TakeRanges(chunk.Ranges);
        catalogs.Take(Source!, chunk.Catalog, isRecent: _staleChunks == 0 && !chunk.CatalogPending);
        _staleChunks = Math.Max(0, _staleChunks - 1);
        if (!chunk.Catalog.Unchanged)
        {
            _archive.SaveNames();
            parts.Signal()?.NoteChange();
        }
        if (parts.Waiting?.TryAdd(chunk, batches, catalogs.HeardAtMicros) != true)
            WritePieces(chunk, batches, catalogs.HeardAtMicros);
    }

    private void WriteWaiting()
    {
        if (IsPaused || parts.Waiting is null)
            return;
        foreach (WaitingChunk ready in parts.Waiting.TakeReady(catalogs.Index))
            WritePieces(ready.Chunk, ready.Batches, ready.HeardAtMicros);
    }

    private void WritePieces(MessageChunk chunk, ReadOnlySpan<byte> batches, long? heardAtMicros)
    {
        foreach (MessagePiece piece in chunk.Pieces)
        {
            Write(piece, batches[..(int)piece.Bytes], chunk.Follows);
            batches = batches[(int)piece.Bytes..];
        }
        foreach (ulong files in chunk.Pieces.Select(piece => piece.Files).Distinct())
            parts.Signal()?.NoteChange(_archive.NameOf(files));
        _writtenChunks = chunk.Number;
        _isDrained = chunk.Drained && chunk.Follows == _follows && !OwesFollow;
        if (_isDrained)
        {
            // A source that is cut off may lack what the last one had when it was heard.
            DrainedAtMicros = heardAtMicros >= _openedAtMicros ? heardAtMicros : null;
        }
    }

    private void Write(MessagePiece piece, ReadOnlySpan<byte> batches, ulong follows)
    {
        ArchivedPartition? partition = _archive.Find(piece.Files, (int)piece.Partition);
        if (partition is not null && Carries(partition))
        {
            (ulong movedBy, ulong? failedAt) = _moved.GetValueOrDefault(partition);
            // The source has sent this before it knew the new position. Many such pieces may have waited for the log,
            // and each would take the partition out of the stream again.
            if (follows < movedBy || TryAppend(partition, piece, batches))
                return;
            // The same follow asks for bytes in place of references. A fetch is needed only if that fails too.
            if (piece.References.Count > 0 && failedAt != partition.Next)
            {
                Move(partition, failedAt: partition.Next);
                return;
            }
        }
        partition?.LeftStreamAt ??= partition.Next;
        if (!batches.IsEmpty)
            _unsent.Add(new FollowedPartition { Files = piece.Files, Partition = piece.Partition, Stopped = true });
    }

    private bool TryAppend(ArchivedPartition partition, MessagePiece piece, ReadOnlySpan<byte> batches)
    {
        ExtentPrefix before = partition.ContentOf(piece.Extent);
        if (batches.IsEmpty || before.End != partition.Next || before.Bytes != piece.Position)
            return false;
        // Only a repair can tell where a damaged last file ends, and it moves the partition's end when it does.
        if (partition.Extents is [.., { IsUnread: true }])
            return false;
        _archive.PrepareAppend(partition, piece.Extent, _clock.MonotonicMicros);
        BytesTotal += batches.Length;
        bool isTaken = _archive.Append(partition, before, batches)?.Bytes == before.Bytes + batches.Length;
        if (piece.References.Count > 0)
            parts.Waiting?.Policy.NoteOutcome(piece, isTaken);
        return isTaken;
    }

    private void SendFollows()
    {
        // A Logger that follows this one may have readers too.
        bool isUrgent = parts.Signal() is { IsAwaited: true } || _archive.Marks.Count > 0;
        ulong referencesFrom = parts.Waiting?.Policy.FirstIndex ?? 0;
        while (_link.IsAsked && (OwesFollow || isUrgent != _isUrgent || referencesFrom != _referencesFrom))
        {
            var follow = new MessageFollow
            {
                Number = _follows + 1,
                Partitions = { _unsent.Take(PositionsPerFollow) },
                More = _unsent.Count > PositionsPerFollow,
                DeletedAfter = _archive.DeletedAfter,
                ForgottenUntil = _archive.ForgottenUntil,
                Urgent = isUrgent,
                TakesDifferences = true,
                ReferencesFrom = referencesFrom,
            };
            if (!_link.TryFollow(follow.ToByteArray()))
                return;
            _unsent.RemoveRange(0, follow.Partitions.Count);
            _follows++;
            foreach (FollowedPartition sent in follow.Partitions.Where(sent => !sent.Stopped))
            {
                if (_archive.Find(sent.Files, (int)sent.Partition) is { } partition && _moved.ContainsKey(partition))
                    _moved[partition] = (_follows, _moved[partition].FailedAt);
            }
            _isUrgent = isUrgent;
            _referencesFrom = referencesFrom;
        }
    }
}
