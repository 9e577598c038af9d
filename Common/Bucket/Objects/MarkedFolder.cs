using System.Collections.Immutable;

namespace Chorus.Bucket;

/// <summary>
/// A folder in which objects can be marked as damaged. A marked object is shown with a wrong length. So it counts for
/// no restore and is uploaded again, while readers wait at it and retention still deletes it. Marks last as long as the
/// process.
/// </summary>
internal sealed class MarkedFolder(IBucket folder) : IBucket
{
    private ImmutableHashSet<string> _marked = [];

    public string Location => folder.Location;

    /// <summary>The keys of the damaged objects.</summary>
    public IReadOnlySet<string> Marked => _marked;

    /// <summary>Marks an object; false if it was marked.</summary>
    public bool Mark(string key) => ImmutableInterlocked.Update(ref _marked, keys => keys.Add(key));

    /// <summary>Takes the mark from an object; false if it had none.</summary>
    public bool Unmark(string key) => ImmutableInterlocked.Update(ref _marked, keys => keys.Remove(key));

    public void Put(string key, ReadOnlyMemory<byte> bytes)
    {
        folder.Put(key, bytes);
        // The damaged object has the right length too, so only the content shows that the put has taken effect.
        if (_marked.Contains(key) && folder.Get(key) is { } stored && bytes.Span.SequenceEqual(stored))
            Unmark(key);
    }

    public byte[]? Get(string key) => folder.Get(key);

    public bool TryRead(string key, Memory<byte> into) => folder.TryRead(key, into);

    public bool TryReadRange(string key, int position, Memory<byte> into) => folder.TryReadRange(key, position, into);

    public long? LengthOf(string key) => folder.LengthOf(key) is { } bytes ? Shown(key, bytes) : null;

    public IEnumerable<ListedObject> List(string prefix, string? after = null)
    {
        HashSet<string> unseen =
        [
            .. _marked.Where(
                key => key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(key, after) > 0),
        ];
        foreach ((string key, long bytes) in folder.List(prefix, after))
        {
            unseen.Remove(key);
            yield return new ListedObject(key, Shown(key, bytes));
        }
        // Retention or an operator has deleted them.
        foreach (string key in unseen)
            Unmark(key);
    }

    public void Delete(string key) => folder.Delete(key);

    private long Shown(string key, long bytes) => _marked.Contains(key) ? ListedObject.Unreadable : bytes;
}
