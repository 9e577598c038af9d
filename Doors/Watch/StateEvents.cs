using Chorus.Common.Client;
using Chorus.Common.Feed;

namespace Chorus.Doors;

/// <summary>
/// All keys of a snapshot as encoded events, in a temporary file. A stream copies them in small pieces, so it holds
/// neither memory nor a turn while its client reads. Thread-safe.
/// </summary>
internal sealed class StateEvents : IDisposable
{
    private const int PieceBytes = 8 << 10;
    private const int SkipsPerTurn = 1_024;

    // Thousands of streams may search the file at once, and must leave threads for other requests.
    private static readonly SemaphoreSlim Turns = new(Math.Max(1, Environment.ProcessorCount / 2));

    private readonly string _path = Path.GetTempFileName();

    /// <summary>Writes the file. Blocks.</summary>
    public StateEvents(FeedCursor cursor, IEnumerable<KeyEntry> entries, CancellationToken stop)
    {
        Cursor = cursor;
        try
        {
            using var file = new BinaryWriter(File.OpenWrite(_path));
            foreach (WatchEvent one in entries.Select(WatchEvent.Of))
            {
                stop.ThrowIfCancellationRequested();
                file.Write(one.Key.Length);
                file.Write(one.Key.Span);
                file.Write(one.Data.Length);
                file.Write(one.Data);
            }
            file.Write(0);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The position after the last change that it has.</summary>
    public FeedCursor Cursor { get; }

    /// <summary>Writes the events of the keys with a prefix.</summary>
    public async Task CopyAsync(byte[] prefix, EventWriter writer, CancellationToken stop)
    {
        using var file = new BinaryReader(File.OpenRead(_path));
        byte[] piece = new byte[PieceBytes];
        while (await FindAsync(file, prefix, stop).ConfigureAwait(false) is { } length)
        {
            writer.Write("event: set\ndata: ");
            for (int left = length; left > 0; left -= PieceBytes)
            {
                Memory<byte> some = piece.AsMemory(0, Math.Min(left, PieceBytes));
                file.ReadExactly(some.Span);
                await writer.WriteAsync(some).ConfigureAwait(false);
            }
            writer.Write("\n");
        }
    }

    public void Dispose() => File.Delete(_path);

    // Moves to the data of the next key with the prefix, and returns its length; null at the end.
    private static async ValueTask<int?> FindAsync(BinaryReader file, byte[] prefix, CancellationToken stop)
    {
        while (true)
        {
            await Turns.WaitAsync(stop).ConfigureAwait(false);
            try
            {
                for (int skips = 0; skips < SkipsPerTurn; skips++)
                {
                    if (file.ReadBytes(file.ReadInt32()) is not [_, ..] key)
                        return null;
                    int length = file.ReadInt32();
                    if (key.AsSpan().StartsWith(prefix))
                        return length;
                    file.BaseStream.Seek(length, SeekOrigin.Current);
                }
            }
            finally
            {
                Turns.Release();
            }
        }
    }
}
