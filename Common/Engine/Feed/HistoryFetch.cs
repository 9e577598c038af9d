using Chorus.Common.Log;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>One fetch at a time of what the feed did not bring, from whoever has it.</summary>
/// <remarks>
/// Records count only when their whole chunk has arrived. On a thin link a chunk of the full size takes half a minute,
/// in which the Loggers that follow this one take it for stalled, and a window of such chunks is lost when the fetch
/// ends early. So a fetch begins with small chunks, and begins again with large ones once a window has come quickly.
/// </remarks>
internal sealed class HistoryFetch(
    LogFollowerOptions options, SourceTable sources, ITransferClientTransport transport, CommitProbe probe,
    FollowerCounters counters)
{
    // A source that has nothing more yet, or is busy, is asked again soon; one that keeps too little, now and then.
    private const long SoonMicros = 50_000;
    private const long LaterMicros = 5_000_000;

    private const int SmallChunkBytes = 16 << 10;

    // A link is fast if it brings half a large chunk, or half a window of small ones, within this time.
    private const long FastMicros = 250_000;
    private const long LongMicros = 2_000_000;

    // How long a link still counts as fast after it last was.
    private const long FastValidMicros = 10_000_000;

    private readonly LogStream _stream = new(transport, options: options.Fetch);
    private FeedSource? _source;
    private int _toRelease;
    private bool _hasDelivered;
    private bool _hasSmallChunks;
    private bool _wantsLargeChunks;
    private long _fastUntilMicros = long.MinValue;
    private long _begunAtMicros;

    // The bytes that have come since a time, fewer than that.
    private (long Bytes, long SinceMicros) _sample;

    /// <summary>Whether a fetch is under way.</summary>
    public bool IsOpen => _source is not null;

    /// <summary>Who was asked; null when there is no fetch.</summary>
    public FeedSource? Source => _source;

    /// <summary>When <see cref="Work"/> has something to do at the latest.</summary>
    public long NextWorkMicros => _stream.NextWorkMicros;

    /// <summary>Whether a fetch is under way, on a link that is not known to be fast.</summary>
    public bool IsSlow(long nowMicros) =>
        IsOpen && nowMicros >= _fastUntilMicros && options.Fetch.ChunkBytes > SmallChunkBytes;

    /// <summary>Whether a fetch has filled a thin link for some seconds.</summary>
    public bool IsLong(long nowMicros) => IsSlow(nowMicros) && nowMicros - _begunAtMicros > LongMicros
        && (_hasDelivered || IsReceiving(SourceSilence.PartMicros));

    /// <summary>Whether a part of a chunk has come within some time.</summary>
    public bool IsReceiving(long withinMicros) =>
        _source is not null && transport.IsReceiving(_source.Who.TransferAddress, withinMicros);

    /// <summary>Asks for what follows a record.</summary>
    /// <param name="position">The last record that the subscriber has.</param>
    /// <param name="isChainKnown">Whether its chain is known; then the source must have the same.</param>
    /// <param name="until">Index behind the last one wanted; 0 for all that there is.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    public void Begin(in RecordHeader position, bool isChainKnown, LogIndex until, long nowMicros)
    {
        if (sources.ForHistory(position.Index, nowMicros) is not { } source)
            return;
        // Otherwise the fetch would wait for a source that is behind, and perhaps itself waits for this subscriber.
        if (source != sources.Chosen && until > source.Commit.Next)
            until = source.Commit.Next;
        _source = source;
        _hasDelivered = false;
        _toRelease = 0;
        _begunAtMicros = nowMicros;
        _sample = (0, nowMicros);
        _hasSmallChunks = IsSlow(nowMicros);
        _wantsLargeChunks = false;
        _stream.ChunkBytesMax = _hasSmallChunks ? SmallChunkBytes : int.MaxValue;
        counters.Fetches++;
        if (isChainKnown)
            _stream.Open(source.Who.TransferAddress, options.ClusterId, position, until, nowMicros);
        else
            _stream.OpenAt(source.Who.TransferAddress, options.ClusterId, position.Index.Next, until, nowMicros);
    }

    /// <summary>Ends the fetch: it is no longer needed, or its source no longer trusted.</summary>
    public void End()
    {
        _stream.Close();
        _source = null;
    }

    /// <summary>Ends a fetch from another source, if the named upstream is followed again and is to be asked.</summary>
    public void EndIfUpstreamIsBack(LogIndex position, long nowMicros)
    {
        if (_source is not { IsUpstream: false } source || !sources.AsksOnlyUpstream(position, nowMicros))
            return;
        End();
        // Otherwise the rest of the window would still cross the link.
        transport.Disconnect(source.Who.TransferAddress);
    }

    /// <summary>Takes the next message of the transport that is for the fetch.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="records">Verified records, often none; when there are any, <see cref="Release"/> is due.</param>
    /// <returns>Whether there was a message.</returns>
    public bool TryReceive(long nowMicros, out ReadOnlySpan<byte> records)
    {
        records = default;
        if (!transport.TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
            return false;
        if (!_stream.TryAccept(address, header, body, nowMicros, out records) && probe.Read(header, body) is { } answer)
            sources.TakeAnswer(address, answer);
        if (records.Length > 0)
        {
            _hasDelivered = true;
            _toRelease++;
            _source?.SentMicros = nowMicros;
            Measure(records.Length, nowMicros);
        }
        return true;
    }

    /// <summary>Lets the source send as many chunks again as were taken.</summary>
    public void Release(long nowMicros)
    {
        if (_toRelease > 0 && IsOpen)
            _stream.Release(nowMicros, _toRelease);
        _toRelease = 0;
    }

    /// <summary>Sends what is due, and draws the conclusions when the fetch has ended.</summary>
    /// <returns>Why the source's log is another one, in words; otherwise null.</returns>
    public string? Work(LogIndex position, long nowMicros)
    {
        if (_source is not { } source)
            return null;
        _stream.Poll(nowMicros);
        if (_stream.State == TransferStreamState.Open)
        {
            if (_wantsLargeChunks)
                End();
            return null;
        }
        TransferStreamState state = _stream.State;
        End();
        switch (state)
        {
            case TransferStreamState.Complete:
                source.FetchHealth.Succeed();
                if (!_hasDelivered)
                    source.FetchHealth.RetryAtMicros = nowMicros + SoonMicros;
                return null;
            case TransferStreamState.Silent:
                // What is still on its way would come before whatever is asked for next, and count for nothing.
                transport.Disconnect(source.Who.TransferAddress);
                sources.AvoidFetching(source, _stream.Reason, nowMicros);
                return null;
            case TransferStreamState.Untrue:
                counters.MessagesMalformed++;
                sources.Avoid(source, SourceTrouble.Malformed, _stream.Reason, nowMicros);
                return null;
            default:
                return TakeRefusal(source, position, nowMicros);
        }
    }

    private void Measure(int bytes, long nowMicros)
    {
        _sample.Bytes += bytes;
        // Records do not fill their chunks, and one window of small chunks must be enough on a long link.
        long windowBytes = (long)options.Fetch.WindowChunks * SmallChunkBytes;
        if (_sample.Bytes < Math.Min(options.Fetch.ChunkBytes, windowBytes) / 2)
            return;
        if (nowMicros - _sample.SinceMicros < FastMicros)
        {
            _fastUntilMicros = nowMicros + FastValidMicros;
            // If a large chunk holds only one record too, nothing is gained, and a window would be sent twice.
            _wantsLargeChunks |= _hasSmallChunks && bytes <= options.Fetch.ChunkBytes / 2;
        }
        _sample = (0, nowMicros);
    }

    private string? TakeRefusal(FeedSource source, LogIndex position, long nowMicros)
    {
        switch (_stream.Refusal)
        {
            case TransferRefusal.WrongChain:
                return _stream.Reason.Length > 0 ? _stream.Reason : $"its record {position} differs";
            case TransferRefusal.WrongCluster:
                counters.MessagesForeign++;
                sources.Avoid(source, SourceTrouble.Foreign, "its log belongs to another cluster", nowMicros);
                return null;
            case TransferRefusal.NoLongerKept when _stream.FirstKept > position.Next:
                source.FirstKept = _stream.FirstKept;
                source.Snapshot = _stream.SnapshotIndex;
                source.FetchHealth.RetryAtMicros = nowMicros + LaterMicros;
                return null;
            case TransferRefusal.NotYetThere or TransferRefusal.Overloaded:
                source.FetchHealth.RetryAtMicros = nowMicros + SoonMicros;
                return null;
            default:
                sources.AvoidFetching(
                    source, _stream.Reason.Length > 0 ? _stream.Reason : $"it refuses: {_stream.Refusal}", nowMicros);
                return null;
        }
    }
}
