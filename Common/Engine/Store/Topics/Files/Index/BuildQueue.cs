namespace Chorus.Common.KeyValue;

/// <summary>The extents that wait to be indexed, each once. Topics take turns. Thread-safe.</summary>
internal sealed class BuildQueue
{
    // Further extents are not noted. The next read that scans them adds them again.
    public const int TopicCountMax = 8_192;
    private const int CountMax = 4 * TopicCountMax;

    private readonly Lock _lock = new();
    private readonly HashSet<ExtentKey> _all = [];
    private readonly Dictionary<ulong, Queue<ExtentKey>> _byTopic = [];
    private readonly Queue<Queue<ExtentKey>> _turns = new();
    private volatile bool _isEmpty = true;

    public bool IsEmpty => _isEmpty;

    public void Add(ExtentKey key)
    {
        lock (_lock)
        {
            Queue<ExtentKey>? topic = _byTopic.GetValueOrDefault(key.Files);
            if (_all.Count >= CountMax || topic?.Count >= TopicCountMax || !_all.Add(key))
                return;
            if (topic is null)
            {
                _byTopic[key.Files] = topic = new Queue<ExtentKey>();
                _turns.Enqueue(topic);
            }
            topic.Enqueue(key);
            _isEmpty = false;
        }
    }

    /// <summary>Takes out the next extent; null if none waits.</summary>
    public ExtentKey? Take()
    {
        lock (_lock)
        {
            if (!_turns.TryDequeue(out Queue<ExtentKey>? topic))
                return null;
            ExtentKey key = topic.Dequeue();
            _all.Remove(key);
            if (topic.Count > 0)
                _turns.Enqueue(topic);
            else
                _byTopic.Remove(key.Files);
            _isEmpty = _all.Count == 0;
            return key;
        }
    }
}
