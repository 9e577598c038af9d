using System.Globalization;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Past;

/// <summary>Reads one page of the keys from which a log continues: those of a snapshot, or preloaded ones.</summary>
internal sealed class PastOrigin(IStorage storage, LogExtent extent, byte[] key, PastQuery query)
{
    private const int PreloadedPerPage = 1 << 18;

    private readonly PastPage _page = new();
    private long _pageBytes;

    /// <param name="stateBase">What the state held before the first record, in words.</param>
    public PastPage Run(string stateBase)
    {
        if (query.Place is { SnapshotIndex: > 0 } place)
            return ReadSnapshot(new LogIndex(place.SnapshotIndex));
        if (query.Place is not null || extent.First.Value == 1)
            return ReadPreloaded(SourceChoice.PreloadOf(null, stateBase));
        LogIndex[] usable = [.. Snapshots(storage, extent)];
        LogIndex newest = usable.FirstOrDefault(index => index.Value <= query.LastIndex);
        return newest > LogIndex.Zero
            ? ReadSnapshot(newest)
            : new PastPage { State = PastPage.Types.State.NotKept, Index = usable.LastOrDefault().Value };
    }

    /// <summary>The snapshots from which a log continues, newest first.</summary>
    public static IEnumerable<LogIndex> Snapshots(IStorage storage, LogExtent extent) =>
        SnapshotStore.Indexes(storage).Where(index => index.Next >= extent.First);

    private static ulong EpochOf(ShardTable table, int slot) =>
        table.Serves(slot) && !table.State.Unbound ? table.StampOf(slot).Epoch + 1 : 0;

    private PastPage ReadPreloaded(Preload preload)
    {
        ByteString value = ByteString.CopyFromUtf8(new string('@', preload.ValueBytes));
        long next = Math.Clamp(query.Place?.Position ?? 0, 0, preload.Count);
        long until = Math.Min(preload.Count, next + PreloadedPerPage);
        for (; next < until && _pageBytes < PastSearch.PageBytes; next++)
            Add(Encoding.ASCII.GetBytes(next.ToString(CultureInfo.InvariantCulture)), value.Span, default);
        if (next < preload.Count)
            _page.Next = new OriginPlace { Position = next };
        return _page;
    }

    private PastPage ReadSnapshot(LogIndex index)
    {
        using SnapshotReader reader = SnapshotReader.OpenForKeys(storage, SnapshotNames.Of(index));
        if (reader.Header.ClusterId != extent.ClusterId)
            throw reader.Damage($"it belongs to cluster {reader.Header.ClusterId}");
        if (query.Place is { } place && !reader.TryResume(place))
            return new PastPage { State = PastPage.Types.State.Behind };
        (_page.Index, _page.TimeMicros) = (index.Value, reader.Header.Last.TimeMicros);
        long until = reader.Position + PastSearch.ReadBytesMax;
        while (reader.TryRead(out SnapshotSection section, out ReadOnlySpan<byte> piece))
        {
            if (section != SnapshotSection.Sessions && !TryAddAll(piece))
                throw reader.Damage("a chunk does not hold key-value entries");
            if (_pageBytes < PastSearch.PageBytes && reader.Position < until)
                continue;
            _page.Next = reader.SavePlace();
            break;
        }
        return _page;
    }

    private bool TryAddAll(ReadOnlySpan<byte> piece)
    {
        while (KvPieces.TryRead(
            ref piece, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value, out KvAttributes attributes))
        {
            if (!name.IsEmpty)
                Add(name, value, attributes);
            else if ((StorePart)attributes.Flags == StorePart.Shards && ShardTable.Parse(value) is { } table)
                _page.SlotEpochs.Add(Enumerable.Range(0, ShardSlots.Count).Select(slot => EpochOf(table, slot)));
        }
        return piece.IsEmpty;
    }

    private void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value, in KvAttributes attributes)
    {
        if (!name.IsWanted(key, query.Exact))
            return;
        _page.Entries.Add(new KvEntry
        {
            Key = ByteString.CopyFrom(name),
            Value = ByteString.CopyFrom(value),
            Version = attributes.Version,
            Flags = attributes.Flags,
            ExpiresMs = (ulong)attributes.ExpiresMs,
        });
        _pageBytes += KvPieces.LengthOf(name, value, attributes);
    }
}
