using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>How the fetch of an extent has ended.</summary>
internal enum FetchOutcome
{
    /// <summary>The file was complete already.</summary>
    Verified,

    /// <summary>The file is complete now.</summary>
    Fetched,

    /// <summary>A committed command has removed the extent.</summary>
    Trimmed,

    /// <summary>No source has sent it.</summary>
    Failed,

    /// <summary>The disk is full.</summary>
    NoRoom,
}

/// <summary>
/// Completes the file of one extent. It verifies what is here, and asks the sources in turn for what follows the last
/// valid batch. So copies that are damaged in different places add up to a whole one.
/// </summary>
internal sealed class ExtentFetch(
    TopicPort port, MessageStore store, TopicDisk disk, TopicTransferClient? client, IClock clock)
{
    private const int PatienceMax = 16;

    private readonly HashSet<string> _silent = [];
    private ExtentInfo _extent = new();
    private Action<FetchOutcome>? _done;
    private Queue<string> _sources = new();
    private ExtentPrefix _prefix;
    private string _source = "";
    private long _deadlineMicros = long.MaxValue;
    private int _patience = 1;
    private bool _hasWritten;
    private bool _hasTimedOut;
    private bool _hasForeign;

    /// <summary>Whether an extent is being fetched.</summary>
    public bool IsActive => _done is not null;

    /// <summary>After a failure: how much of the file is valid; null if it has batches of another history.</summary>
    public int? ValidBytes => _hasForeign ? null : _prefix.Bytes;

    /// <summary>Asks the sources again that have timed out. Until then, no other extent waits for them.</summary>
    public void RetrySilentSources() => _silent.Clear();

    /// <summary>Begins.</summary>
    /// <param name="extent">What the file must hold.</param>
    /// <param name="sources">Transfer addresses. The one that has sent the last extent is asked first.</param>
    /// <param name="done">Called once.</param>
    public void Begin(ExtentInfo extent, IEnumerable<string> sources, Action<FetchOutcome> done)
    {
        (_extent, _done, _hasWritten, _hasTimedOut, _hasForeign) = (extent, done, false, false, false);
        _sources = new(client is null ? [] : sources.Except(_silent).OrderBy(source => source != _source));
        _source = "";
        store.AfterWrite(Verify);
    }

    /// <summary>Takes a response, or gives up on a source.</summary>
    public void Work()
    {
        if (_deadlineMicros == long.MaxValue)
            return;
        if (client!.TryReceive(out ReadOnlySpan<byte> body, out bool isRefused))
        {
            _deadlineMicros = long.MaxValue;
            ExtentPiece? piece = isRefused ? null : ShardCommand.Parse(ExtentPiece.Parser, body);
            if (piece is { Trimmed: true })
                End(FetchOutcome.Trimmed);
            else if (piece is { Data.IsEmpty: false })
                Change(piece.Data.Memory[..Math.Min(piece.Data.Length, (int)_extent.Bytes - _prefix.Bytes)]);
            else
                AskNext();
        }
        else if (clock.MonotonicMicros >= _deadlineMicros)
        {
            (_deadlineMicros, _hasTimedOut) = (long.MaxValue, true);
            _silent.Add(_source);
            client.Close();
            AskNext();
        }
    }

    // Finds out how far the file is complete. The page cache may still have what is damaged on the disk.
    private void Verify()
    {
        (ExtentInfo extent, ExtentPrefix onDisk, ExtentPrefix after) = (_extent, default, default);
        var key = ExtentKey.Of(extent);
        disk.Run(
            () =>
            {
                store.Writer.Adopt(key);
                after = onDisk = ExtentReader.Verify(port.Storage, key, (int)extent.Bytes);
                for (int before = -1; after.Bytes > before && after.Bytes < extent.Bytes;)
                {
                    before = after.Bytes;
                    after = Write(after, ExtentReader.ReadPiece(port.Storage, RestOf(extent, after)).Data.Span);
                }
            },
            hasRoom =>
            {
                _hasWritten = after.Bytes > onDisk.Bytes;
                TakeChange(hasRoom, after, isProgress: false);
            });
    }

    // Writes the valid batches of a piece.
    private void Change(ReadOnlyMemory<byte> piece)
    {
        (ExtentInfo extent, ExtentPrefix before, ExtentPrefix after) = (_extent, _prefix, default);
        disk.Run(
            () =>
            {
                after = Write(before, piece.Span);
                // The piece may have closed a gap, after which this file is valid again.
                if (after.Bytes > before.Bytes && after.Bytes < extent.Bytes)
                    after = ExtentReader.Verify(port.Storage, before.Key, (int)extent.Bytes);
            },
            hasRoom => TakeChange(hasRoom, after, isProgress: after.Bytes > before.Bytes));
    }

    private ExtentPrefix Write(ExtentPrefix before, ReadOnlySpan<byte> bytes)
    {
        ExtentPrefix after = before.Extend(bytes);
        if (after.Bytes > before.Bytes)
            store.Writer.Write(before.Key, before.Bytes, bytes[..(after.Bytes - before.Bytes)]);
        return after;
    }

    private static ExtentRead RestOf(ExtentInfo extent, ExtentPrefix prefix) => new()
    {
        Extent = extent,
        Position = (uint)prefix.Bytes,
        BytesMax = Math.Min(extent.Bytes - (uint)prefix.Bytes, TopicLimits.PieceBytesMax),
    };

    private void TakeChange(bool hasRoom, ExtentPrefix prefix, bool isProgress)
    {
        _hasWritten |= isProgress;
        if (!hasRoom || prefix.Is(_extent))
        {
            End(!hasRoom ? FetchOutcome.NoRoom : _hasWritten ? FetchOutcome.Fetched : FetchOutcome.Verified);
            return;
        }
        // Valid batches that do not add up to the extent are of another history, as after a forced recovery.
        bool isForeign = prefix.Bytes >= _extent.Bytes || prefix.End >= _extent.End;
        _hasForeign |= isForeign;
        _prefix = isForeign ? ExtentPrefix.Empty(prefix.Key) : prefix;
        if (isProgress && !isForeign)
            Ask();
        else
            AskNext();
    }

    private void AskNext()
    {
        if (_sources.TryDequeue(out string? source))
        {
            _source = source;
            Ask();
            return;
        }
        if (_hasTimedOut)
            _patience = Math.Min(2 * _patience, PatienceMax);
        End(FetchOutcome.Failed);
    }

    private void Ask()
    {
        _deadlineMicros = clock.MonotonicMicros + (_patience * port.FetchTimeoutMicros);
        client!.Send(_source, new TopicTransferRequest { Read = RestOf(_extent, _prefix) });
    }

    private void End(FetchOutcome outcome)
    {
        if (outcome == FetchOutcome.Fetched && !_hasTimedOut && _patience > 1)
            _patience--;
        Action<FetchOutcome> done = _done!;
        _done = null;
        done(outcome);
    }
}
