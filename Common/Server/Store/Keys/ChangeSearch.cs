using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>One CHANGES query on its way through the log: how far it has read, and its page so far.</summary>
internal sealed class ChangeSearch
{
    // A page ends with the command that reaches this size.
    private const int PageBytes = 256 << 10;

    private readonly byte[] _prefix;
    private readonly ChangesQuery _query;
    private readonly KeyChangeReader _reader;
    private readonly ChangesPage _page;
    private int _pageBytes;
    private bool _isUnverified;

    /// <summary>Begins at the position of a query.</summary>
    public ChangeSearch(ReplyTarget target, byte[] prefix, ChangesQuery query, Guid clusterId, long deadlineMicros)
    {
        (Target, _prefix, _query, DeadlineMicros) = (target, prefix, query, deadlineMicros);
        var after = new FeedCursor(clusterId, new LogIndex(query.AfterIndex), query.AfterChain);
        _reader = new KeyChangeReader(clusterId) { Begin = after, Prefix = prefix };
        _page = new ChangesPage { ClusterId = ByteString.CopyFrom(clusterId.ToByteArray()) };
        MoveTo(after);
        _isUnverified = after.Chain != 0;
        Next = _isUnverified ? after.Index : after.Index.Next;
        if (!query.ClusterId.IsEmpty && query.ClusterId != _page.ClusterId)
            _page.State = ChangesPage.Types.State.OtherLog;
    }

    public ReplyTarget Target { get; }

    /// <summary>When it is answered at the latest, on the monotonic clock.</summary>
    public long DeadlineMicros { get; }

    /// <summary>The next record to read. It is that of the query's position while its chain must be compared.</summary>
    public LogIndex Next { get; private set; }

    public bool HasChanges => _page.Commands.Count > 0;

    /// <summary>Whether it must be answered without reading further.</summary>
    public bool IsComplete => _page.State != ChangesPage.Types.State.Read || _pageBytes >= PageBytes
        || (_query.UntilIndex > 0 && _page.AfterIndex >= _query.UntilIndex);

    /// <summary>Takes the record before the first one that the log keeps. A cut may overtake a search.</summary>
    public void NoteBase(in RecordHeader logBase)
    {
        if (Next > logBase.Index || IsComplete)
            return;
        if (_isUnverified && Next == logBase.Index)
            Verify(logBase);
        else
            _page.State = ChangesPage.Types.State.Gap;
    }

    /// <summary>Reads applied records until they end or the search is complete.</summary>
    /// <param name="records">Whole records, from <see cref="Next"/> on.</param>
    /// <param name="outcomes">What this replica knows of conditional commands, before the log has recorded it.</param>
    public void Read(ReadOnlySpan<byte> records, RecentOutcomes outcomes)
    {
        var walk = new RecordReader(records, Next, verify: false);
        while (!IsComplete && walk.Read())
        {
            RecordHeader header = walk.Header;
            if (_isUnverified)
            {
                Verify(header);
                continue;
            }
            Next = header.Index.Next;
            _reader.Add(header, walk.Payload);
            _reader.Learn(outcomes);
            TakeDecided();
        }
    }

    /// <summary>The serialized page.</summary>
    public byte[] Finish(LogIndex first, LogIndex applied, long timeMicros)
    {
        // The reader gets what was found before a cut. Its next query meets the gap.
        if (HasChanges)
            _page.State = ChangesPage.Types.State.Read;
        (_page.FirstIndex, _page.AppliedIndex, _page.TimeMicros) = (first.Value, applied.Value, timeMicros);
        return _page.ToByteArray();
    }

    private void Verify(in RecordHeader header)
    {
        if (header.Chain != _query.AfterChain)
            _page.State = ChangesPage.Types.State.OtherLog;
        _isUnverified = false;
        Next = header.Index.Next;
    }

    private void TakeDecided()
    {
        while (_reader.TryTakeRecord(out ChangeRecord record))
        {
            MoveTo(record.Cursor);
            if (ChangesCodec.Encode(record, _prefix) is not { } command)
                continue;
            _page.Commands.Add(command);
            _pageBytes += command.CalculateSize();
            if (_pageBytes >= PageBytes)
                return;
        }
        MoveTo(_reader.Position!.Value);
    }

    private void MoveTo(in FeedCursor position) =>
        (_page.AfterIndex, _page.AfterChain) = (position.Index.Value, position.Chain);
}
