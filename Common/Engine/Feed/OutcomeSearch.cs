using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>What a log says about the effect of one of its records.</summary>
internal enum LoggedOutcome
{
    /// <summary>The record is no conditional write of keys.</summary>
    None,

    /// <summary>The write took place.</summary>
    Applied,

    /// <summary>The write changed nothing.</summary>
    Refused,

    /// <summary>The log does not say, and never will.</summary>
    Unknown,

    /// <summary>The log ends before the record that would say it.</summary>
    Pending,
}

/// <summary>
/// Looks ahead in a log for the outcomes of conditional writes. If they are asked for in the order of the log, it reads
/// each record at most once. Used by one thread.
/// </summary>
/// <param name="storage">The directory of the log.</param>
internal sealed class OutcomeSearch(IStorage storage) : IDisposable
{
    // The outcomes of one batch must fit into RecentOutcomes.
    private const int BatchBytes = 64 << 10;

    // An outcome follows its command within milliseconds. Beyond this distance it counts as unknown.
    private const ulong RecordsAheadMax = 1 << 20;

    private readonly LogReader _reader = new(storage);
    private RecentOutcomes _known = new(LogIndex.Zero);
    private LogIndex _next;

    /// <summary>Whether the effect of a record depends on the state, so that a later record must tell it.</summary>
    public static bool IsConditional(RecordKind kind, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(kind, payload, out ReadOnlySpan<byte> bytes)
        && KvCommandView.TryRead(bytes, out KvCommandView command) && command.IsRelative;

    /// <summary>Finds the outcome of a record of an extent.</summary>
    /// <exception cref="LogCorruptionException">A later record is damaged.</exception>
    public LoggedOutcome Find(LogExtent extent, in RecordHeader header, ReadOnlySpan<byte> payload)
    {
        if (!IsConditional(header.Kind, payload))
            return LoggedOutcome.None;
        LogIndex index = header.Index;
        if (index >= _next || index < _known.From)
            (_known, _next) = (new RecentOutcomes(index), index.Next);
        while (_known.Until <= index)
        {
            if (_next.Value - index.Value > RecordsAheadMax)
                return LoggedOutcome.Unknown;
            if (_next > extent.Limit.Index || !TryReadBatch(extent))
                return LoggedOutcome.Pending;
        }
        int place = _known.PlaceFrom(index);
        if (place == _known.Count || _known[place].Index != index)
            return LoggedOutcome.Unknown;
        return _known[place].IsApplied ? LoggedOutcome.Applied : LoggedOutcome.Refused;
    }

    /// <summary>Closes the files.</summary>
    public void Dispose() => _reader.Dispose();

    private bool TryReadBatch(LogExtent extent)
    {
        _reader.CloseCut(extent);
        ReadOnlySpan<byte> records =
            _reader.Read(extent, _next, extent.Limit.Index.Next, BatchBytes, out LogIndex until);
        for (var walk = new RecordReader(records, _next, verify: false); walk.Read();)
            _known.Read(walk.Header.Kind, walk.Payload);
        _next = until;
        return !records.IsEmpty;
    }
}
