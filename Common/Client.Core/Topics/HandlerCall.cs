using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// One call of a hosted consumer's handler. It knows what the handler has begun and not awaited, so that the message
/// is not committed before its work is done.
/// </summary>
internal sealed class HandlerCall : IAsyncDisposable
{
    private static readonly AsyncLocal<HandlerCall?> Running = new();

    private readonly Lock _lock = new();
    private readonly List<Task> _startedPublishes = [];
    private readonly List<Func<ValueTask>> _releases = [];
    private readonly List<HandlerEffect> _effects = [];
    private readonly IStateSerializer _serializer;
    private readonly Action<Exception> _reportLate;
    private bool _hasReturned;
    private bool _isDisposed;

    /// <summary>Makes a call.</summary>
    /// <param name="serializer">Converts the values of its effects.</param>
    /// <param name="reportLate">Gets the exception for a late effect, which the handler will never see.</param>
    public HandlerCall(IStateSerializer serializer, Action<Exception> reportLate)
    {
        _serializer = serializer;
        _reportLate = reportLate;
        Effects = new KeyValueTransaction { Call = this };
    }

    /// <summary>What the handler adds to the commit.</summary>
    public KeyValueTransaction Effects { get; }

    /// <summary>Notes a publish, if a handler makes it.</summary>
    public static void Note(Task publish)
    {
        if (Running.Value is not { } call)
            return;
        lock (call._lock)
        {
            if (!call._hasReturned)
                call._startedPublishes.Add(publish);
        }
    }

    /// <summary>
    /// Takes over the release of a lock on which the effects of the calling handler depend. Released before their
    /// commit, it would make them fail every time.
    /// </summary>
    /// <returns>False if the caller must release it now.</returns>
    public static bool TryPostponeRelease(string key, KeyVersion version, Func<ValueTask> release)
    {
        if (Running.Value is not { } call)
            return false;
        lock (call._lock)
        {
            if (call._isDisposed || !call.Effects.Steps.Any(step => step.Key == key && step.Version == version))
                return false;
            call._releases.Add(release);
            return true;
        }
    }

    /// <summary>Makes all that the calling async method does from here on a part of this call.</summary>
    public void Begin() => Running.Value = this;

    /// <summary>Adds an effect to the steps of <see cref="Effects"/>, and serializes it.</summary>
    public void Add(TransactionStep step, List<TransactionStep> steps)
    {
        lock (_lock)
        {
            RequireRunning();
            steps.Add(step);
            _effects.Add(new HandlerEffect(step, _serializer));
        }
    }

    /// <summary>Waits for the publishes of the handler, and throws if one fails: it may not have noticed.</summary>
    /// <remarks>It also fixes the values of the effects, so the handler's scope must still be alive.</remarks>
    public Task EndAsync()
    {
        lock (_lock)
        {
            _hasReturned = true;
            HandlerEffect.Refresh(_effects);
            return Task.WhenAll(_startedPublishes);
        }
    }

    /// <summary>The effects, once the handler has returned. Throws if one could not be serialized.</summary>
    public CommitEffects ToCommit()
    {
        foreach (HandlerEffect effect in _effects)
            effect.Error?.Throw();
        Effects.CheckCount();
        List<KeyEdit> edits = [.. _effects.Select(effect => effect.Edit).OfType<KeyEdit>()];
        List<TopicStep> publishes = [.. _effects.Select(effect => effect.Publish).OfType<TopicStep>()];
        return new CommitEffects(edits.Count == 0 ? null : KeyEdit.ToCommand(edits), publishes);
    }

    /// <summary>Releases the locks that were kept for the commit.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_lock)
            _isDisposed = true;
        foreach (Func<ValueTask> release in _releases)
            await release().ConfigureAwait(false);
    }

    private void RequireRunning()
    {
        if (!_hasReturned)
            return;
        var error = new InvalidOperationException(
            "an effect was added after its handler had returned, and is not applied; await all work in the handler");
        _reportLate(error);
        throw error;
    }
}
