using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Import;

/// <summary>Sends the writes of an import, many at once, and counts their results.</summary>
internal sealed class ImportWriter
{
    private const int KeyBytesShown = 100;

    private readonly ClusterAccess _cluster;
    private readonly LineWindow<Write> _window;
    private Write? _firstFailure;
    private long _failures;
    private long _lastLine;

    public ImportWriter(ClusterAccess cluster) =>
        (_cluster, _window) = (cluster, new LineWindow<Write>(CountAsync, cluster.Stop));

    /// <summary>Acknowledged writes so far.</summary>
    public long Done { get; private set; }

    /// <summary>Names an entry. Its line is not enough: a whole dump may be one line.</summary>
    public static string PlaceOf(long line, ReadOnlySpan<byte> key) => key.Length > KeyBytesShown
        ? $"line {line}, key '{new KeyText(hex: false).Show(key[..KeyBytesShown])}...'"
        : $"line {line}, key '{new KeyText(hex: false).Show(key)}'";

    /// <summary>Starts a write, once there is room for it.</summary>
    /// <exception cref="ChorusException">An earlier write failed.</exception>
    public async ValueTask AddAsync(long line, KeyEdit edit)
    {
        await _window.MakeRoomAsync().ConfigureAwait(false);
        if (_firstFailure is not null)
            await FinishAsync().ConfigureAwait(false);
        string key = ByteText.Decode(edit.Key.Span);
        KeyWrites? earlier = _window.LastOf(key)?.Group;
        Write write = earlier?.TryAdd(edit) is { } number
            ? new Write(line, edit.Key, earlier, number)
            : new Write(line, edit.Key, new KeyWrites(_cluster, edit, earlier), Number: 0);
        _window.Add(write, write.Group.Request, edit.Key.Length + edit.Value.Length, key);
    }

    /// <summary>Waits for all writes.</summary>
    /// <exception cref="ChorusException">One failed; names the first such line.</exception>
    public async Task FinishAsync()
    {
        await _window.FinishAllAsync().ConfigureAwait(false);
        if (_firstFailure is not { Result: { } result } first)
            return;
        ChorusException error = Answer.Explain(result);
        throw new ChorusException(
            error.ExitCode, error.Code,
            $"{PlaceOf(first.Line, first.Key.Span)}: {error.Message.TrimEnd('.')}; {Plural.Of(Done, "entry")} set "
                + $"and {_failures} failed, up to line {_lastLine}",
            error.Cure);
    }

    private async ValueTask CountAsync(Write write)
    {
        await write.Group.Request.ConfigureAwait(false);
        if (write.Result is not { } result)
            return;
        _lastLine = write.Line;
        if (result.IsSuccess)
            Done++;
        else if (++_failures == 1)
            _firstFailure = write;
    }

    private sealed record Write(long Line, ReadOnlyMemory<byte> Key, KeyWrites Group, int Number)
    {
        /// <summary>Null if it was not sent.</summary>
        public ClientResult? Result => Group.ResultOf(Number);
    }
}
