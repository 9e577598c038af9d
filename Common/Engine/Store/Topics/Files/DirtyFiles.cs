namespace Chorus.Common.KeyValue;

/// <summary>Counts the bytes of message files that are only in the page cache.</summary>
internal sealed class DirtyFiles
{
    private readonly LinkedList<(ExtentKey Key, long Bytes)> _byAge = new();
    private readonly Dictionary<ExtentKey, LinkedListNode<(ExtentKey Key, long Bytes)>> _nodes = [];

    /// <summary>The bytes of all files.</summary>
    public long Bytes { get; private set; }

    /// <summary>The number of files that have some.</summary>
    public int Count => _nodes.Count;

    /// <summary>The file that has had some for the longest time. There must be one.</summary>
    public ExtentKey Oldest => _byAge.First!.Value.Key;

    /// <summary>Bytes were written to a file.</summary>
    public void Add(ExtentKey key, int bytes)
    {
        if (!_nodes.TryGetValue(key, out var node))
            _nodes[key] = node = _byAge.AddLast((key, 0));
        node.ValueRef.Bytes += bytes;
        Bytes += bytes;
    }

    /// <summary>A file is on its way to the disk, or gone.</summary>
    public void Remove(ExtentKey key)
    {
        if (!_nodes.Remove(key, out var node))
            return;
        _byAge.Remove(node);
        Bytes -= node.Value.Bytes;
    }
}
