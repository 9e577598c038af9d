using System.Runtime.CompilerServices;

namespace Chorus.Common.KeyValue;

/// <summary>How much of one extent a run covers, and the numbers of the slices that lie in it. Thread-safe.</summary>
internal sealed class RunCover(ExtentPrefix content, int firstSlice, int endSlice)
{
    // The longest content that is known to begin with the covered one.
    private volatile StrongBox<ExtentPrefix>? _confirmed;

    public ExtentPrefix Content => content;

    public int FirstSlice => firstSlice;

    public int EndSlice => endSlice;

    /// <summary>Whether the run was built from the bytes with which an extent begins now.</summary>
    /// <remarks>
    /// Names and offsets do not prove that, since a restored cluster gives them to other messages. The hash of an
    /// extent does, and it is a chain over the batches. So if the extent has grown, the later batches must lead from
    /// the covered hash to the present one.
    /// </remarks>
    public bool IsPrefixOf(SearchedFile file)
    {
        ExtentPrefix known = content;
        if (_confirmed is { } confirmed && confirmed.Value.Bytes <= file.Content.Bytes)
            known = confirmed.Value;
        if (known == file.Content)
            return true;
        using var walk = new BatchWalk(file, known);
        while (walk.TryRead(out _))
        {
        }
        if (walk.Prefix != file.Content)
            return false;
        _confirmed = new StrongBox<ExtentPrefix>(walk.Prefix);
        return true;
    }
}
