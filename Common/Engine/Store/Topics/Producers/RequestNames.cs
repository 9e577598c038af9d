using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The content for which each idempotency key of the last ten minutes stands.</summary>
/// <remarks>
/// A true repeat is recognized without this table, by its producer or its marker, whose name is a hash of the key and
/// the content. Other content has another such name, and may go to another partition or slot. So the keys are kept for
/// a whole topic, and those of transactions for the whole group.
/// </remarks>
internal sealed class RequestNames(TopicState topics, TopicDigest digest)
{
    /// <summary>The memory of an entry, and of its record for snapshots.</summary>
    public const int EntryBytes = 208;

    /// <summary>The scope of the names of transactions. No topic has these files.</summary>
    public const ulong OfTransactions = 0;

    private const int NameDigits = 32;

    private readonly Dictionary<Key, Entry> _byName = [];
    private readonly Queue<Entry> _byAge = [];

    /// <summary>All entries, from the oldest.</summary>
    public IEnumerable<TopicEntry> All => _byAge;

    /// <summary>What counts against the memory quota. May be read without the lock.</summary>
    /// <remarks>No entry needs an admission of its own, because each comes with a new producer or marker.</remarks>
    public long UsedBytes => (long)EntryBytes * Math.Max(0, _byAge.Count - Producers.FreeCount);

    /// <summary>The refusal of a request whose name stands for other content.</summary>
    public static TopicReply Refusal => new()
    {
        Failure = TopicReply.Types.Failure.OtherContent,
        Message = "this idempotency key was used for other content within the last ten minutes; nothing was written",
    };

    /// <summary>Reads a name and its content; null unless the name has 32 hexadecimal digits.</summary>
    /// <param name="files">Those of the topic, or <see cref="OfTransactions"/>.</param>
    /// <param name="name">The hash of the idempotency key and its caller.</param>
    /// <param name="nameOfContent">The producer or the key of the marker.</param>
    public static Request? Read(ulong files, ReadOnlySpan<byte> name, ReadOnlySpan<byte> nameOfContent)
    {
        if (name.Length != NameDigits
            || !UInt128.TryParse(name, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out UInt128 bits))
            return null;
        return new Request(new Key(files, (ulong)(bits >> 64), (ulong)bits), KvDigest.OfEntry(default, nameOfContent));
    }

    /// <summary>The same for a publish.</summary>
    public static Request? Read(Topic topic, TopicStep step) => step.RequestName.IsEmpty
        ? null
        : Read(topic.Files, step.RequestName.Span, Encoding.UTF8.GetBytes(step.Producer));

    /// <summary>Whether the name of a request stands for other content. Call <see cref="Expire"/> first.</summary>
    public bool Contradicts(Request? request) => request is (var key, var content)
        && _byName.TryGetValue(key, out Entry? known) && known.Request.Content != content;

    /// <summary>Remembers a request that has taken effect, unless its name is known.</summary>
    public void Note(Request? request, long timeMicros)
    {
        if (request is { } named && topics.Rules.RemembersRequestNames)
            TryAdd(new Entry(named, timeMicros));
    }

    /// <summary>Whether entries whose time is over hold memory of the quota.</summary>
    public bool NeedsExpiry(long timeMicros) =>
        UsedBytes > 0 && _byAge.Peek().TimeMicros < timeMicros - Producers.BriefMicros - Producers.ExpirySlackMicros;

    /// <summary>Drops the entries whose time is over.</summary>
    public void Expire(long timeMicros)
    {
        while (_byAge.TryPeek(out Entry? oldest) && oldest.TimeMicros <= timeMicros - Producers.BriefMicros)
        {
            _byAge.Dequeue();
            _byName.Remove(oldest.Request.Key);
            digest.Remove(oldest);
        }
    }

    /// <summary>Takes an entry of a snapshot; false if its name is known.</summary>
    public bool TryLoad(TopicRecord.Types.RequestName record)
    {
        var request = new Request(new Key(record.Files, record.High, record.Low), record.Content);
        return TryAdd(new Entry(request, record.TimeMicros));
    }

    /// <summary>Forgets all.</summary>
    public void Clear()
    {
        _byName.Clear();
        _byAge.Clear();
    }

    private bool TryAdd(Entry entry)
    {
        if (!_byName.TryAdd(entry.Request.Key, entry))
            return false;
        _byAge.Enqueue(entry);
        digest.Change(entry);
        return true;
    }

    /// <summary>A name within its scope.</summary>
    internal readonly record struct Key(ulong Files, ulong High, ulong Low);

    /// <summary>A name, and the hash of the content that comes with it.</summary>
    internal readonly record struct Request(Key Key, ulong Content);

    private sealed class Entry(Request request, long timeMicros) : TopicEntry
    {
        // A snapshot collects all records at once, and must not have to encode a million of them meanwhile.
        private byte[]? _record;

        public Request Request => request;

        public long TimeMicros => timeMicros;

        public override TopicRecord ToRecord() => new()
        {
            RequestName = new()
            {
                Files = request.Key.Files,
                High = request.Key.High,
                Low = request.Key.Low,
                Content = request.Content,
                TimeMicros = timeMicros,
            },
        };

        public override byte[] Encode() => _record ??= base.Encode();
    }
}
