using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Brings the file of an extent up to a length. It asks the sources in turn for what follows the last valid batch, and
/// writes only valid batches. So copies that are damaged in different places add up to a whole one.
/// </summary>
/// <remarks>
/// An <see cref="ExtentFetch"/> carries the requests. <see cref="Verify"/> and <see cref="Take"/> use the disk. Nothing
/// is durable before the writer's next sync.
/// </remarks>
/// <param name="writer">Writes the file.</param>
/// <param name="prefix">What the file is known to hold.</param>
/// <param name="bytes">The length that it should have.</param>
/// <param name="sources">Transfer addresses, in the order in which they are asked.</param>
internal sealed class ExtentCopy(ExtentWriter writer, ExtentPrefix prefix, int bytes, IReadOnlyList<string> sources)
{
    private int _turn;
    private int _failures;
    private int _restarts;
    private int _reachedBytes;
    private bool _isRepair;

    // The beginning of the batch in which the last piece has ended. Keeping it makes all requests predictable.
    private byte[] _partial = [];

    /// <summary>Prepares a copy that is complete only if the file holds exactly this.</summary>
    public ExtentCopy(ExtentWriter writer, ExtentPrefix whole, IReadOnlyList<string> sources)
        : this(writer, ExtentPrefix.Empty(whole.Key), whole.Bytes, sources) => Whole = whole;

    /// <summary>Whether a repair verifies the file after each piece, even if nothing follows that piece.</summary>
    public bool ReadsBack { get; init; }

    /// <summary>Whether it ends when a source says that the extent is trimmed.</summary>
    public bool EndsIfTrimmed { get; init; }

    /// <summary>What the file holds.</summary>
    public ExtentPrefix Prefix { get; private set; } = prefix;

    /// <summary>Whether the file holds what it must.</summary>
    public bool IsWhole => Prefix == Whole;

    /// <summary>Whom to ask next; null when the file has its length, or no source can continue it.</summary>
    public string? Source => Prefix.Bytes < bytes && _failures < sources.Count ? sources[_turn % sources.Count] : null;

    /// <summary>Bytes written.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>Whether the file has had batches of another history.</summary>
    public bool WasForeign => _restarts > 0;

    /// <summary>Whether a source has said that the extent is trimmed.</summary>
    public bool WasTrimmed { get; private set; }

    /// <summary>Whether a write has found that the file ended before <see cref="Prefix"/>.</summary>
    public bool WasCut { get; private set; }

    /// <summary>The sources that have left a request without a response.</summary>
    public List<string> Silent { get; } = [];

    private ExtentPrefix? Whole { get; }

    private IStorage Storage => writer.Storage;

    /// <summary>The requests by which a sound source brings a file from one length to another.</summary>
    public static IEnumerable<ExtentRead> ReadsFor(ExtentKey key, int fromBytes, int untilBytes)
    {
        for (long position = fromBytes; position < untilBytes; position += TopicLimits.UsualPieceBytes)
            yield return ReadAt(key, (int)position, untilBytes);
    }

    /// <summary>What to ask of <see cref="Source"/>.</summary>
    public ExtentRead NextRead() => ReadAt(Prefix.Key, Prefix.Bytes + _partial.Length, bytes);

    /// <summary>Begins a repair: finds out how far the file is valid.</summary>
    public void Verify()
    {
        _isRepair = true;
        Prefix = ExtentReader.Verify(Storage, Prefix.Key, bytes);
        // The page cache may still have what is damaged on the disk.
        for (int before = -1; Prefix.Bytes > before && Prefix.Bytes < bytes;)
        {
            before = Prefix.Bytes;
            Prefix = Write(ExtentReader.ReadPiece(Storage, Prefix.Key, before, bytes - before).Span, out _);
        }
        RestartIfForeign();
    }

    /// <summary>Takes the response of <see cref="Source"/>, unchecked.</summary>
    public void Take(ExtentPiece piece)
    {
        WasTrimmed |= piece.Trimmed;
        if (WasTrimmed && EndsIfTrimmed)
        {
            _failures = sources.Count;
            return;
        }
        int wantedBytes = (int)NextRead().BytesMax;
        ReadOnlySpan<byte> data = piece.Data.Span[..Math.Min(piece.Data.Length, wantedBytes)];
        int length = _partial.Length + data.Length;
        bool goesOn = data.Length == wantedBytes && Prefix.Bytes + length < bytes;
        if (_partial.Length == 0)
        {
            TakeBytes(data, goesOn);
            return;
        }
        byte[] joined = ArrayPool<byte>.Shared.Rent(length);
        _partial.CopyTo(joined, 0);
        data.CopyTo(joined.AsSpan(_partial.Length));
        TakeBytes(joined.AsSpan(0, length), goesOn);
        ArrayPool<byte>.Shared.Return(joined);
    }

    /// <summary>Takes the bytes that follow <see cref="Prefix"/>, unchecked.</summary>
    /// <param name="data">The bytes.</param>
    /// <param name="goesOn">Whether the source has more, so that they may end within a batch.</param>
    public void TakeBytes(ReadOnlySpan<byte> data, bool goesOn)
    {
        ExtentPrefix written = Write(data, out bool isCut);
        ExtentPrefix after = written;
        // The piece may have closed a gap, after which the file is valid again, unless the rest is of another history.
        if (_isRepair && after != Prefix && (isCut || (after.Bytes < bytes && (ReadsBack || HasMoreThan(after)))))
            after = VerifyFrom(after);
        ReadOnlySpan<byte> rest = data[(written.Bytes - Prefix.Bytes)..];
        _partial = goesOn && after == written && !new BatchFrame(rest).IsWhole ? rest.ToArray() : [];
        // Only a new length renews the patience: a disk that loses what is written must not keep this going.
        if (after.Bytes <= Prefix.Bytes && _partial.Length == 0)
            Skip();
        else if (after.Bytes > Math.Max(Prefix.Bytes, _reachedBytes))
            (_reachedBytes, _failures) = (after.Bytes, 0);
        Prefix = after;
        RestartIfForeign();
    }

    /// <summary>Turns to the next source, because this one has not responded.</summary>
    public void NoteSilence()
    {
        Silent.Add(Source!);
        Skip();
    }

    private static ExtentRead ReadAt(ExtentKey key, int position, int bytes) => new()
    {
        Extent = key.Describe(),
        Position = (uint)position,
        BytesMax = (uint)Math.Min(bytes - position, TopicLimits.UsualPieceBytes),
    };

    private void Skip()
    {
        _turn++;
        _failures++;
        _partial = [];
    }

    // One bad sector fails a whole read, so what was written is also tried without the rest.
    private ExtentPrefix VerifyFrom(ExtentPrefix written) =>
        !WasForeign && ExtentReader.Verify(Storage, written.Key, bytes) is var all && all.Bytes >= written.Bytes
            ? all
            : ExtentReader.Verify(Storage, written.Key, written.Bytes);

    private bool HasMoreThan(ExtentPrefix valid) => ExtentReader.LengthOf(Storage, valid.Key) > valid.Bytes;

    // Writes the valid batches at the beginning of a piece, and returns what the file then holds.
    private ExtentPrefix Write(ReadOnlySpan<byte> piece, out bool isCut)
    {
        ExtentPrefix after = Prefix.Extend(piece);
        int length = after.Bytes - Prefix.Bytes;
        WasCut |= isCut = length > 0 && !writer.Write(Prefix.Key, Prefix.Bytes, piece[..length]);
        WrittenBytes += length;
        return after;
    }

    // Valid batches that do not add up to the extent are of another history, as after a forced recovery. They may be
    // from the file or from any source, so each source gets one turn to send the extent from its beginning.
    private void RestartIfForeign()
    {
        if (Whole is not { } whole || IsWhole || (Prefix.Bytes < whole.Bytes && Prefix.End < whole.End))
            return;
        _partial = [];
        (Prefix, _reachedBytes, _turn) = (ExtentPrefix.Empty(whole.Key), 0, _restarts++);
        _failures = _restarts > sources.Count ? sources.Count : 0;
    }
}
