using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The turn and the pause of one key of a queue.</summary>
internal sealed class KeyState(TopicRecord.Types.Key info) : TopicEntry
{
    // As for a job: a snapshot takes all records in one round of the loop, and must not encode them again.
    private byte[]? _encoded;

    public TopicRecord.Types.Key Info => info;

    /// <summary>Whether an operator or a purge keeps its jobs from being handed out.</summary>
    public bool IsPaused => info.Paused || info.Purging;

    public bool HasLabel => info.HasLabel || info.HasBeginning;

    /// <summary>For queries; empty if it has none.</summary>
    public string Label => info.HasBeginning ? MessageKeys.LabelOfKey(info.Beginning.Span) : info.Label;

    public void ForgetEncoding() => _encoded = null;

    public override TopicRecord ToRecord() => new() { Key = info };

    public override byte[] Encode() => _encoded ??= base.Encode();
}

/// <summary>
/// What a queue stores about its keys, from command version 11 on. A key has a record only while it has unfinished
/// jobs or is paused. One whose jobs are older than that version, or than the queue's order, has none until its turn.
/// </summary>
internal sealed class KeyStates(TopicState state, Topic topic, string consumer)
{
    // For the memory quota. It includes a label, and the share of KeyTurns.
    private const int KeyBytes = 896;

    private readonly Dictionary<ulong, KeyState> _byHash = new(MessageKeys.Comparer);
    private readonly HashSet<KeyState> _paused = [];

    public int Count => _byHash.Count;

    /// <summary>In no fixed order.</summary>
    public IReadOnlyCollection<KeyState> Paused => _paused;

    /// <summary>Its entries for a snapshot, in a fixed order.</summary>
    public IEnumerable<TopicEntry> Entries => _byHash.OrderBy(one => one.Key).Select(one => one.Value);

    public KeyState? Find(ulong keyHash) => _byHash.GetValueOrDefault(keyHash);

    /// <summary>The caller changes the record, and then calls <see cref="EndChange"/>.</summary>
    public KeyState FindOrAdd(ulong keyHash) =>
        Find(keyHash) ?? Add(new() { Files = topic.Files, Consumer = consumer, KeyHash = keyHash });

    /// <summary>Ends each change of a record.</summary>
    public void EndChange(KeyState key)
    {
        if (key.IsPaused && _paused.Add(key))
            state.PausedKeyCount++;
        else if (!key.IsPaused && _paused.Remove(key))
            state.PausedKeyCount--;
        key.ForgetEncoding();
        state.Digest.Change(key);
    }

    public void Remove(KeyState key)
    {
        _byHash.Remove(key.Info.KeyHash);
        if (_paused.Remove(key))
            state.PausedKeyCount--;
        state.LookAheadBytes -= KeyBytes;
        state.Digest.Remove(key);
    }

    public void Clear()
    {
        foreach (KeyState key in _byHash.Values.ToArray())
            Remove(key);
    }

    /// <summary>Takes a record of a snapshot; false if it does not fit.</summary>
    public bool TryLoad(TopicRecord.Types.Key info)
    {
        if (_byHash.ContainsKey(info.KeyHash))
            return false;
        EndChange(Add(info));
        return true;
    }

    private KeyState Add(TopicRecord.Types.Key info)
    {
        state.LookAheadBytes += KeyBytes;
        return _byHash[info.KeyHash] = new KeyState(info);
    }
}
