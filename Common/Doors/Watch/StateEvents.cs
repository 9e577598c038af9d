using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Web;

namespace Chorus.Doors;

/// <summary>
/// All keys of a snapshot in a temporary file. A stream encodes them as events in small pieces, so it holds
/// neither memory nor a turn while its client reads. Thread-safe.
/// </summary>
internal sealed class StateEvents : IDisposable
{
    private const int PieceBytes = 4 << 10;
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
            foreach (KeyEntry one in entries)
            {
                stop.ThrowIfCancellationRequested();
                file.Write7BitEncodedInt(one.Key.Length);
                file.Write(one.Key.Span);
                file.Write7BitEncodedInt64((long)one.Version);
                file.Write7BitEncodedInt((int)one.Flags);
                file.Write7BitEncodedInt64(one.Expires?.UtcTicks ?? 0);
                file.Write(Utf8.IsValid(one.Value.Span));
                file.Write7BitEncodedInt(one.Value.Length);
                file.Write(one.Value.Span);
            }
            file.Write7BitEncodedInt(0);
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
        var encoded = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(encoded, Json.Readable);
        while (await FindAsync(file, prefix, stop).ConfigureAwait(false) is var (entry, isText, length))
        {
            writer.Write("event: set\ndata: ");
            json.Reset();
            KeyJson.BeginEntry(json, entry, isText);
            int left = length;
            do
            {
                Span<byte> some = piece.AsSpan(0, Math.Min(left, PieceBytes));
                file.ReadExactly(some);
                left -= some.Length;
                if (isText)
                    json.WriteStringValueSegment(some, isFinalSegment: left == 0);
                else
                    json.WriteBase64StringSegment(some, isFinalSegment: left == 0);
                if (left == 0)
                    KeyJson.EndEntry(json, entry);
                json.Flush();
                await writer.WriteAsync(Json.EscapeMarkup(encoded.WrittenSpan)).ConfigureAwait(false);
                encoded.ResetWrittenCount();
            }
            while (left > 0);
            writer.Write("\n\n");
        }
    }

    public void Dispose() => File.Delete(_path);

    // Moves to the value of the next key with the prefix, and returns the rest of its entry; null at the end.
    private static async ValueTask<(KeyEntry Entry, bool IsText, int Length)?> FindAsync(
        BinaryReader file, byte[] prefix, CancellationToken stop)
    {
        while (true)
        {
            await Turns.WaitAsync(stop).ConfigureAwait(false);
            try
            {
                for (int skips = 0; skips < SkipsPerTurn; skips++)
                {
                    if (file.ReadBytes(file.Read7BitEncodedInt()) is not [_, ..] key)
                        return null;
                    var entry = new KeyEntry(
                        key, default, (ulong)file.Read7BitEncodedInt64(), (uint)file.Read7BitEncodedInt(),
                        file.Read7BitEncodedInt64() is > 0 and var ticks ? new(ticks, TimeSpan.Zero) : null, null);
                    (bool isText, int length) = (file.ReadBoolean(), file.Read7BitEncodedInt());
                    if (key.AsSpan().IsShownUnder(prefix))
                        return (entry, isText, length);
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
