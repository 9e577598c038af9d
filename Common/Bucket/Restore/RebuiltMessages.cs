using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>
/// Takes the messages of a replayed log, and uploads those that the bucket has only there. They become the same objects
/// that the cluster's Logger would have uploaded. Used by one thread; blocks.
/// </summary>
/// <param name="stored">What the bucket has of the replayed cluster.</param>
/// <param name="restored">The topics after the replay.</param>
/// <param name="files">Has the extents of the base, and is used up.</param>
/// <param name="calls">Runs the uploads.</param>
internal sealed class RebuiltMessages(StoredMessages stored, TopicState restored, IStorage files, ParallelCalls calls)
    : IMessageSink, IDisposable
{
    private const int WaitingMax = 64;

    private readonly ExtentWriter _writer = new(files);
    private readonly Dictionary<ExtentKey, bool> _isWanted = [];
    private readonly List<Extent> _waiting = [];

    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        if (!_isWanted.TryGetValue(key, out bool isWanted))
            _isWanted[key] = isWanted = IsWanted(key);
        if (!isWanted)
            return;
        _writer.Write(key, position, header);
        _writer.Write(key, position + header.Length, messages);
    }

    public void Remove(Extent extent, LogIndex index)
    {
        if (_isWanted.Remove(extent.Key, out bool isWanted) && isWanted)
            _waiting.Add(extent);
        if (_waiting.Count == WaitingMax)
            UploadWaiting();
    }

    /// <summary>Also uploads what the state keeps, which the heir may trim before it has a Logger.</summary>
    public void Finish()
    {
        foreach (Extent extent in restored.Extents)
            Remove(extent, default);
        UploadWaiting();
    }

    public void Dispose() => _writer.Dispose();

    // An object is whole if the next one continues it. The heir reads none that goes beyond the restored state.
    private bool IsWanted(ExtentKey key)
    {
        if (restored.PartitionOf(key) is not { Topic.Owner: null } partition || stored.Starts.IsErased(key.Files))
            return false;
        bool isWhole = stored.From(key, 2) is [var own, var next] && own.Object.Extent == key
            && own.Object.End == next.Object.Extent.First && own.Object.End <= partition.End;
        return !isWhole;
    }

    private void UploadWaiting()
    {
        foreach ((Extent extent, ExtentObject? uploaded) in calls.Run(_waiting, extent => extent.Bytes, Upload))
        {
            if (uploaded is { } added)
                stored.Add(added);
            _writer.Delete(extent.Key);
        }
        _waiting.Clear();
    }

    // Null if the base has lacked its beginning, as -allow-missing permits.
    private ExtentObject? Upload(Extent extent)
    {
        byte[] bytes = new byte[extent.Bytes];
        ExtentReader.Read(files, extent.Key, 0, bytes);
        if (ExtentObject.Of(extent.Key, bytes) is not { } found || !found.Content.Is(extent.Describe()))
            return null;
        // The listing leaves out damaged objects, so they are replaced.
        if (stored.FindOwn(extent.Key) != found)
            stored.Folder.PutVerified(found.Key, bytes);
        return found;
    }
}
