using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>An extent as its owner has described it, so that it can be searched or indexed without a lock.</summary>
/// <param name="Content">What it holds.</param>
/// <param name="Pin">Gives access to its file; null if that must be downloaded first.</param>
internal sealed record SearchedExtent(ExtentPrefix Content, Func<FolderPin?> Pin)
{
    // The run of a growing extent is written again for each extension, so these grow with it.
    private const int ExtensionBytesMin = 32 << 10;
    private const int ExtensionDivisor = 16;

    /// <summary>Whether it is the last of its partition, and so may grow.</summary>
    public bool IsOpen { get; init; }

    /// <summary>A copy of its last batches, which its file may lack.</summary>
    public ReadOnlyMemory<byte> Recent { get; init; }

    /// <summary>In a companion: the blocks to serve from it, with ascending numbers. Otherwise null.</summary>
    public List<BlockInfo>? Blocks { get; init; }

    /// <summary>A search that comes to this extent needs nothing more before this offset.</summary>
    public ulong NeededFrom { get; init; }

    /// <summary>Copies the bytes at a position while its file is not here; false if they are not here either.</summary>
    public Func<int, Span<byte>, bool>? ReadPart { get; init; }

    /// <summary>Whether enough of it follows the part that the index covers.</summary>
    public bool IsWorthIndexing(ExtentPrefix covered)
    {
        int bytesMin = IsOpen ? Math.Max(ExtensionBytesMin, covered.Bytes / ExtensionDivisor) : 1;
        return Content.Bytes - covered.Bytes >= bytesMin;
    }
}

/// <summary>The folder with the file of an extent. A cache keeps that file until the pin is released.</summary>
internal sealed record FolderPin(IStorage Storage, Action? Release = null);

/// <summary>Reads a <see cref="SearchedExtent"/>. Its file is pinned and opened only when it is needed.</summary>
internal sealed class SearchedFile(SearchedExtent extent) : IDisposable
{
    private FolderPin? _pin;
    private ExtentBytes? _bytes;

    public ExtentPrefix Content => extent.Content;

    /// <summary>How much was read so far.</summary>
    public long ReadBytes { get; private set; }

    /// <summary>Reads a part of the extent, without verifying it; false if not all of it is there.</summary>
    public bool TryRead(int position, Span<byte> into)
    {
        if (into.Length > Content.Bytes - position)
            return false;
        ReadBytes += into.Length;
        int recentFrom = Content.Bytes - extent.Recent.Length;
        int fileBytes = Math.Clamp(recentFrom - position, 0, into.Length);
        extent.Recent.Span.Slice(Math.Max(0, position - recentFrom), into.Length - fileBytes).CopyTo(into[fileBytes..]);
        if (fileBytes == 0)
            return true;
        _pin ??= extent.Pin();
        if (_pin is null)
            return extent.ReadPart?.Invoke(position, into[..fileBytes]) ?? false;
        _bytes ??= new ExtentBytes(_pin.Storage, Content.Key);
        return _bytes.Read(position, into[..fileBytes]) == fileBytes;
    }

    public void Dispose()
    {
        _bytes?.Dispose();
        _pin?.Release?.Invoke();
    }
}
