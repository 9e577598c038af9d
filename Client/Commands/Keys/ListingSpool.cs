using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>Keeps the pages of a listing: a small one in memory, and a large one in a temporary file.</summary>
internal sealed class ListingSpool : IDisposable
{
    private const int MemoryBytesMax = 16 << 20;

    private Stream _pages = new MemoryStream();

    /// <summary>Appends a serialized <see cref="KvEntries"/>.</summary>
    /// <exception cref="ChorusException">The temporary file cannot be written.</exception>
    public void Add(ReadOnlySpan<byte> page)
    {
        try
        {
            if (_pages is MemoryStream { Length: > MemoryBytesMax } memory)
            {
                _pages = CreateFile();
                memory.WriteTo(_pages);
            }
            _pages.Write(BitConverter.GetBytes(page.Length));
            _pages.Write(page);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Failed(
                "no_room", $"the keys cannot be kept in {Path.GetTempPath()}: {error.Message}",
                "Set TMPDIR to a folder with room for all keys and values", error);
        }
    }

    /// <summary>Reads the entries of all pages, in their order.</summary>
    public IEnumerable<KvEntry> ReadAll()
    {
        byte[] length = new byte[sizeof(int)];
        for (_pages.Position = 0; _pages.Position < _pages.Length;)
        {
            _pages.ReadExactly(length);
            int pageBytes = BitConverter.ToInt32(length);
            byte[] page = ArrayPool<byte>.Shared.Rent(pageBytes);
            _pages.ReadExactly(page, 0, pageBytes);
            KvEntries parsed = KvEntries.Parser.ParseFrom(page, 0, pageBytes);
            ArrayPool<byte>.Shared.Return(page);
            foreach (KvEntry entry in parsed.Entries)
                yield return entry;
        }
    }

    public void Dispose() => _pages.Dispose();

    // Only its owner can open such a file. Without a name, it is also gone after a kill.
    private static FileStream CreateFile()
    {
        string path = Path.GetTempFileName();
        FileOptions options = OperatingSystem.IsWindows() ? FileOptions.DeleteOnClose : FileOptions.None;
        var file = new FileStream(path, FileMode.Open, FileAccess.ReadWrite, FileShare.None, bufferSize: 0, options);
        if (!OperatingSystem.IsWindows())
            File.Delete(path);
        return file;
    }
}
