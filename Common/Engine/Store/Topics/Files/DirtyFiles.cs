namespace Chorus.Common.KeyValue;

/// <summary>Counts the bytes of message files that are only in the page cache.</summary>
internal sealed class DirtyFiles
{
    private readonly LinkedList<(string Name, long Bytes)> _byAge = new();
    private readonly Dictionary<string, LinkedListNode<(string Name, long Bytes)>> _nodes = [];

    /// <summary>The bytes of all files.</summary>
    public long Bytes { get; private set; }

    /// <summary>The number of files that have some.</summary>
    public int Count => _nodes.Count;

    /// <summary>The file that has had some for the longest time. There must be one.</summary>
    public string Oldest => _byAge.First!.Value.Name;

    /// <summary>Bytes were written to a file.</summary>
    public void Add(string name, int bytes)
    {
        if (!_nodes.TryGetValue(name, out var node))
            _nodes[name] = node = _byAge.AddLast((name, 0));
        node.ValueRef.Bytes += bytes;
        Bytes += bytes;
    }

    /// <summary>A file is on its way to the disk, or gone.</summary>
    public void Remove(string name)
    {
        if (!_nodes.Remove(name, out var node))
            return;
        _byAge.Remove(node);
        Bytes -= node.Value.Bytes;
    }
}
