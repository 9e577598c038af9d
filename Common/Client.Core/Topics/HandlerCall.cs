namespace Chorus.Common.Client;

/// <summary>
/// One call of a hosted consumer's handler. It knows what the handler has begun and not awaited, so that the message
/// is not committed before its work is done.
/// </summary>
internal sealed class HandlerCall
{
    private static readonly AsyncLocal<HandlerCall?> Running = new();

    private readonly List<Task> _publishes = [];
    private readonly Action<Exception> _reportLate;
    private volatile bool _hasEnded;

    /// <summary>Begins a call, to which all belongs that the calling async method does from here on.</summary>
    /// <param name="reportLate">Gets the exception for a late effect, which the handler will never see.</param>
    public HandlerCall(Action<Exception> reportLate) =>
        (_reportLate, Effects, Running.Value) = (reportLate, new KeyValueTransaction { Call = this }, this);

    /// <summary>What the handler adds to the commit.</summary>
    public KeyValueTransaction Effects { get; }

    /// <summary>Notes a publish, if a handler makes it.</summary>
    public static void Note(Task publish)
    {
        if (Running.Value is not { _hasEnded: false } call)
            return;
        lock (call._publishes)
            call._publishes.Add(publish);
    }

    /// <summary>Waits for the publishes of the handler, and throws if one fails: nobody may have noticed.</summary>
    public Task EndAsync()
    {
        _hasEnded = true;
        lock (_publishes)
            return Task.WhenAll(_publishes);
    }

    /// <summary>Throws if the handler has returned.</summary>
    public void RequireRunning()
    {
        if (!_hasEnded)
            return;
        var error = new InvalidOperationException(
            "an effect was added after its handler had returned, and is not applied; await all work in the handler");
        _reportLate(error);
        throw error;
    }
}
