using System.Buffers;
using System.Diagnostics;
using System.IO.Pipelines;
using System.Text;
using Chorus.Common.Feed;

namespace Chorus.Doors;

/// <summary>
/// Writes server-sent events in small pieces, so that a client that does not read holds little memory.
/// </summary>
/// <param name="output">The response.</param>
/// <param name="isEventSource">Whether the client has asked for <c>text/event-stream</c>, as libraries do.</param>
/// <param name="stop">Ends all writing.</param>
internal sealed class EventWriter(PipeWriter output, bool isEventSource, CancellationToken stop)
{
    /// <summary>A stream sends something at least this often, so that clients and proxies keep it open.</summary>
    public static readonly TimeSpan KeepAlive = TimeSpan.FromSeconds(15);

    private const int PieceBytes = 8 << 10;

    private static readonly TimeSpan WriteTimeout = TimeSpan.FromSeconds(30);

    private int _unflushedBytes;
    private long _flushedAt = Stopwatch.GetTimestamp();

    /// <summary>The time until the next keep-alive is due; zero if it is.</summary>
    public TimeSpan UntilKeepAlive =>
        KeepAlive - Stopwatch.GetElapsedTime(_flushedAt) is { TotalSeconds: > 1 } left ? left : TimeSpan.Zero;

    /// <summary>Writes the events of a command for a prefix. Only the last has an id, so no resume splits it.</summary>
    public async ValueTask WriteAsync(WatchedCommand command, byte[] prefix, FeedCursor after)
    {
        string id = after.Others is null ? after.Index.ToString() : after.ToString();
        int last = command.LastOf(prefix);
        for (int i = 0; i <= last; i++)
        {
            if (command.Events[i].Key.Span.StartsWith(prefix))
                await WriteAsync(command.Events[i], i == last ? id : null).ConfigureAwait(false);
        }
    }

    public async ValueTask WriteAsync(WatchEvent one, string? id = null)
    {
        Write(id is null ? $"event: {one.Name}\ndata: " : $"event: {one.Name}\nid: {id}\ndata: ");
        for (int at = 0; at < one.Data.Length; at += PieceBytes)
        {
            int length = Math.Min(PieceBytes, one.Data.Length - at);
            output.Write(one.Data.AsSpan(at, length));
            if ((_unflushedBytes += length) >= PieceBytes)
                await FlushAsync().ConfigureAwait(false);
        }
        Write("\n");
    }

    /// <summary>Writes the position from which the client resumes.</summary>
    /// <remarks>
    /// Many libraries ignore an id without data, so they get an event. Scripts that read every line of data as a change
    /// do not send the header, and get the id alone.
    /// </remarks>
    public void WritePosition(FeedCursor cursor) => Write(isEventSource
        ? $"event: position\nid: {cursor}\ndata: {{\"index\":{cursor.Index.Value}}}\n\n"
        : $"id: {cursor}\n\n");

    public void Write(string text) => _unflushedBytes += (int)Encoding.UTF8.GetBytes(text, output);

    /// <exception cref="OperationCanceledException">The client has gone.</exception>
    /// <exception cref="TimeoutException">The client does not read.</exception>
    public async ValueTask FlushAsync()
    {
        ValueTask<FlushResult> flush = output.FlushAsync(stop);
        FlushResult result = flush.IsCompleted
            ? await flush.ConfigureAwait(false)
            : await flush.AsTask().WaitAsync(WriteTimeout, CancellationToken.None).ConfigureAwait(false);
        if (result.IsCompleted || result.IsCanceled)
            throw new OperationCanceledException("the client has gone");
        (_unflushedBytes, _flushedAt) = (0, Stopwatch.GetTimestamp());
    }
}
