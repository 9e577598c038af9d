using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Answers LIST and READ_MANY. A query runs between two commands, so it sees the state at one index.</summary>
internal sealed class KvListings(KvStore store)
{
    /// <summary>
    /// A page ends after so many keys that have expired or are on their way to another group.
    /// </summary>
    public const int SkippedMax = 32 << 10;

    /// <summary>Responds with a page of entries, in the order of their keys.</summary>
    public Code List(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> prefix, IBufferWriter<byte> response)
    {
        var query = new Query(bytes);
        KvTable table = store.Entries;
        KvOrder.Cursor cursor = query.After.SequenceCompareTo(prefix) >= 0
            ? table.Order.Seek(query.After, isInclusive: false)
            : table.Order.Seek(prefix, isInclusive: true);
        (int count, int skipped, int last, long length) = (0, 0, -1, 0);
        while (cursor.TryNext(out int place) && table.KeyAt(place).StartsWith(prefix))
        {
            if (!table.KeyAt(place).IsShownUnder(prefix))
            {
                // There may be millions of markers, which must cost neither time nor empty pages.
                cursor = table.Order.Seek(MarkerKeys.Until, isInclusive: true);
                continue;
            }
            bool skips = store.IsDue(place) || store.IsHidden(place);
            if (!skips)
                length += LengthOf(place, query.KeysOnly, query.ValueBytesMax);
            if (skips ? ++skipped > SkippedMax : count == query.Limit || (count > 0 && length > query.BytesMax))
            {
                new KvEntries { NextAfter = ByteString.CopyFrom(table.KeyAt(last)) }.WriteTo(response);
                break;
            }
            last = place;
            if (skips)
                continue;
            KvEntryWriter.WriteNested(response, store, place, table.KeyAt(place), !query.KeysOnly, query.ValueBytesMax);
            count++;
        }
        return Code.Ok;
    }

    /// <summary>Responds with the entries of the named keys that exist, in the order of the query.</summary>
    public Code ReadMany(
        ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> first, IBufferWriter<byte> response, out string message)
    {
        var query = new Query(bytes);
        List<int> places = [store.Find(first)];
        var fields = new WireReader(bytes);
        while (fields.Read())
        {
            if (fields is not { Field: KvCommand.MoreKeysFieldNumber, WireType: 2 })
                continue;
            if (fields.Bytes.IsEmpty || places.Count == KvListing.EntriesMax)
            {
                message = fields.Bytes.IsEmpty
                    ? "a key is empty; each must have at least one byte"
                    : $"one read can name at most {KvListing.EntriesMax} keys; split it";
                return Code.BadRequest;
            }
            places.Add(store.Find(fields.Bytes));
        }
        places.RemoveAll(place => place < 0);
        long length = 0;
        foreach (int place in places)
            length += LengthOf(place, query.KeysOnly);
        if (places.Count > 1 && length > query.BytesMax)
        {
            message = $"the keys and values have {length} bytes and the limit is {query.BytesMax}; read fewer keys";
            return Code.TooLarge;
        }
        foreach (int place in places)
            KvEntryWriter.WriteNested(response, store, place, store.Entries.KeyAt(place), !query.KeysOnly);
        message = "";
        return Code.Ok;
    }

    private int LengthOf(int place, bool keysOnly, int valueBytesMax = int.MaxValue)
    {
        ref KvTable.Entry entry = ref store.Entries.At(place);
        return entry.KeyLength + (keysOnly ? 0 : Math.Min(entry.ValueLength, valueBytesMax));
    }

    private readonly ref struct Query
    {
        public readonly ReadOnlySpan<byte> After;
        public readonly int Limit = KvListing.EntriesDefault;
        public readonly int BytesMax = KvListing.BytesMax;
        public readonly int ValueBytesMax = int.MaxValue;
        public readonly bool KeysOnly;

        public Query(ReadOnlySpan<byte> bytes)
        {
            var fields = new WireReader(bytes);
            while (fields.Read())
            {
                switch (fields.Field, fields.WireType)
                {
                    case (KvCommand.AfterFieldNumber, 2):
                        After = fields.Bytes;
                        break;
                    case (KvCommand.LimitFieldNumber, 0) when fields.Number > 0:
                        Limit = (int)Math.Min(fields.Number, KvListing.EntriesMax);
                        break;
                    case (KvCommand.BytesMaxFieldNumber, 0) when fields.Number > 0:
                        BytesMax = (int)Math.Min(fields.Number, KvListing.BytesMax);
                        break;
                    case (KvCommand.ValueBytesMaxFieldNumber, 0):
                        ValueBytesMax = (int)Math.Min(fields.Number, int.MaxValue);
                        break;
                    case (KvCommand.KeysOnlyFieldNumber, 0):
                        KeysOnly = fields.Number != 0;
                        break;
                }
            }
        }
    }
}
