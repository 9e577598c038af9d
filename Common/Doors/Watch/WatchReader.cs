using Chorus.Common.Feed;
using Chorus.Raft;

namespace Chorus.Doors;

/// <summary>
/// The place of one stream in a <see cref="ChangeWindow"/>. While it is attached, the window's lock guards it.
/// </summary>
/// <param name="prefix">What its keys begin with.</param>
/// <param name="start">The position after which it reads.</param>
/// <param name="lagged">Closes the stream, because it is behind and holds too much. Must not block.</param>
internal sealed class WatchReader(byte[] prefix, FeedCursor start, Action lagged) : IDisposable
{
    private readonly SemaphoreSlim _signal = new(0);

    public byte[] Prefix => prefix;

    /// <summary>The position at which it began.</summary>
    public FeedCursor Start { get; } = start;

    /// <summary>The position after the last command that it has been given or has passed.</summary>
    public FeedCursor Cursor { get; set; } = start;

    /// <summary>The same, after the records that have followed without a change.</summary>
    public FeedCursor Position => Cursor.Others is not null || Given == Cursor.Index.Value
        ? Cursor
        : new FeedCursor(Cursor.ClusterId, new LogIndex(Given), 0);

    /// <summary>It has been given, or has passed, everything up to this <see cref="WatchedCommand.Index"/>.</summary>
    public ulong Given { get; set; } = start.Index.Value;

    /// <summary>It has written everything up to this index, and holds no reference to it.</summary>
    public ulong Written { get; set; } = start.Index.Value;

    /// <summary>The memory of the commands that it was given last.</summary>
    public long GivenBytes { get; set; }

    /// <summary>What the budget has paid for those since the window has dropped them.</summary>
    public long ChargedBytes { get; set; }

    /// <summary>Whether the chain of <see cref="Start"/> has yet to be compared with the log.</summary>
    public bool IsUnverified { get; set; } = start is { Chain: not 0, Others: null };

    /// <summary>Whether it waits for a change of its keys. Other changes then pass it at no cost.</summary>
    public bool IsIdle { get; set; }

    public void Lagged() => lagged();

    public void Wake()
    {
        if (_signal.CurrentCount == 0)
            _signal.Release();
    }

    public Task WaitAsync(TimeSpan timeout, CancellationToken stop) => _signal.WaitAsync(timeout, stop);

    public void Dispose() => _signal.Dispose();
}
