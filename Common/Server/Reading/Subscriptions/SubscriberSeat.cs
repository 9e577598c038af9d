using System.Threading.Tasks.Sources;
using Chorus.Common.Client;

namespace Chorus.Common.Reading;

/// <summary>What a dispatcher knows of a subscriber. Needs the lock of that dispatcher.</summary>
/// <remarks>
/// All its sleeps share this one object. Whatever a sleep allocated would survive until the next message, and the
/// garbage collector would stop the process to move that for thousands of subscribers.
/// </remarks>
internal sealed class SubscriberSeat(TopicCursor cursor, IReadOnlyList<KeyPattern> patterns) : IValueTaskSource
{
    private ManualResetValueTaskSourceCore<bool> _sleep;

    /// <summary>Belongs to the dispatcher while the subscriber sleeps, and otherwise to the subscriber.</summary>
    public TopicCursor Cursor => cursor;

    /// <summary>It is listed under the exact keys and literal prefixes of these.</summary>
    public IReadOnlyList<KeyPattern> Patterns => patterns;

    public bool IsAsleep { get; private set; }

    /// <summary>Whether a timeout or a cancellation has come while it was awake, and must end its next sleep.</summary>
    public bool IsInterrupted { get; set; }

    public ValueTask SleepAsync()
    {
        IsAsleep = true;
        _sleep.Reset();
        return new ValueTask(this, _sleep.Version);
    }

    /// <summary>Returns what continues the subscriber, which must run outside the lock.</summary>
    public Action EndSleep()
    {
        IsAsleep = false;
        return () => _sleep.SetResult(true);
    }

    void IValueTaskSource.GetResult(short token) => _sleep.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _sleep.GetStatus(token);

    void IValueTaskSource.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _sleep.OnCompleted(continuation, state, token, flags);
}
