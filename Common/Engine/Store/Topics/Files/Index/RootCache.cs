namespace Chorus.Common.KeyValue;

/// <summary>Keeps the roots of the runs that were used last, up to a size. Thread-safe.</summary>
internal sealed class RootCache(long bytesMax)
{
    private readonly Lock _lock = new();
    private readonly LinkedList<CachedRoot> _byUse = new();
    private readonly Dictionary<IndexRun, LinkedListNode<CachedRoot>> _byRun = [];
    private long _bytes;

    public RunRoot? Find(IndexRun run)
    {
        lock (_lock)
        {
            if (!_byRun.TryGetValue(run, out LinkedListNode<CachedRoot>? node))
                return null;
            _byUse.Remove(node);
            _byUse.AddLast(node);
            return node.Value.Root;
        }
    }

    public void Add(IndexRun run, RunRoot root)
    {
        lock (_lock)
        {
            Remove(run);
            _byRun[run] = _byUse.AddLast(new CachedRoot(run, root));
            _bytes += root.MemoryBytes;
            while (_bytes > bytesMax)
                Remove(_byUse.First!.Value.Run);
        }
    }

    public void Remove(IndexRun run)
    {
        lock (_lock)
        {
            if (!_byRun.Remove(run, out LinkedListNode<CachedRoot>? node))
                return;
            _byUse.Remove(node);
            _bytes -= node.Value.Root.MemoryBytes;
        }
    }

    private sealed record CachedRoot(IndexRun Run, RunRoot Root);
}
