using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Import;

/// <summary>The writes of an import that are in flight together.</summary>
internal sealed class ImportBatch(ClusterAccess cluster)
{
    private const int WritesMax = 1_000;
    private const long BytesMax = 16 << 20;
    private const int KeyBytesShown = 100;

    private readonly List<(long Line, ReadOnlyMemory<byte> Key, ValueTask<ClientResult> Write)> _writes = [];
    private readonly HashSet<string> _keys = [];
    private long _bytes;

    /// <summary>Acknowledged writes so far.</summary>
    public long Done { get; private set; }

    /// <summary>Names an entry. Its line is not enough: a whole dump may be one line.</summary>
    public static string PlaceOf(long line, ReadOnlySpan<byte> key) => key.Length > KeyBytesShown
        ? $"line {line}, key '{new KeyText(hex: false).Show(key[..KeyBytesShown])}...'"
        : $"line {line}, key '{new KeyText(hex: false).Show(key)}'";

    /// <summary>Starts a write; waits for the earlier ones first if the batch is full.</summary>
    /// <exception cref="ChorusException">An earlier write failed.</exception>
    public async ValueTask AddAsync(long line, KeyEdit edit)
    {
        string key = ByteText.Decode(edit.Key.Span);
        // A fail-over can reorder writes in flight, and the later line for a key must win.
        if (_writes.Count == WritesMax || _bytes >= BytesMax || _keys.Contains(key))
            await FlushAsync().ConfigureAwait(false);
        _keys.Add(key);
        _bytes += edit.Key.Length + edit.Value.Length;
        // A plain set works with every store and version.
        _writes.Add((line, edit.Key, edit is { Flags: 0, Expires: null, Lifetime: null }
            ? cluster.SetAsync(edit.Key, edit.Value)
            : cluster.EditAsync(edit)));
    }

    /// <summary>Waits for all writes in flight.</summary>
    /// <exception cref="ChorusException">One failed; names the first such line.</exception>
    public async Task FlushAsync()
    {
        (string Place, ChorusException Error)? first = null;
        long failed = 0;
        long lastLine = 0;
        foreach ((long line, ReadOnlyMemory<byte> key, ValueTask<ClientResult> write) in _writes)
        {
            ClientResult result = await write.ConfigureAwait(false);
            lastLine = line;
            if (result.IsSuccess)
                Done++;
            else if (++failed == 1)
                first = (PlaceOf(line, key.Span), Answer.Explain(result));
        }
        _writes.Clear();
        _keys.Clear();
        _bytes = 0;
        if (first is (string at, ChorusException error))
        {
            throw new ChorusException(
                error.ExitCode, error.Code,
                $"{at}: {error.Message.TrimEnd('.')}; {Plural.Of(Done, "key")} set and {failed} failed, "
                    + $"up to line {lastLine}",
                error.Cure);
        }
    }
}
