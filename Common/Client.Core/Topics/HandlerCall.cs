using System.Runtime.ExceptionServices;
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
    private readonly List<KeyEdit> _edits = [];
    private readonly List<TopicStep> _publishes = [];
    private readonly IStateSerializer _serializer;
    private readonly Action<Exception> _reportLate;
    private ExceptionDispatchInfo? _badEffect;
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

    /// <summary>
    /// Adds an effect to the steps of <see cref="Effects"/>, and serializes it. Later, its value may have changed, or
    /// may need a service that is disposed.
    /// </summary>
    public void Add(TransactionStep step, List<TransactionStep> steps)
    {
        lock (_lock)
        {
            RequireRunning();
            steps.Add(step);
            try
            {
                if (step.Kind == TransactionStepKind.Publish)
                    _publishes.Add(step.ToStep(_serializer));
                else
                    _edits.Add(WithOwnBytes(step.ToEdit(_serializer)));
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                // Kept from the handler, which might catch it and return, as if the effect were there.
                _badEffect ??= ExceptionDispatchInfo.Capture(error);
            }
        }
    }

    /// <summary>Waits for the publishes of the handler, and throws if one fails: it may not have noticed.</summary>
    public Task EndAsync()
    {
        lock (_lock)
        {
            _hasReturned = true;
            return Task.WhenAll(_startedPublishes);
        }
    }

    /// <summary>The effects, once the handler has returned. Throws if one could not be serialized.</summary>
    public CommitEffects ToCommit()
    {
        _badEffect?.Throw();
        Effects.CheckCount();
        return new CommitEffects(_edits.Count == 0 ? null : KeyEdit.ToCommand(_edits), _publishes);
    }

    /// <summary>Releases the locks that were kept for the commit.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_lock)
            _isDisposed = true;
        foreach (Func<ValueTask> release in _releases)
            await release().ConfigureAwait(false);
    }

    private static KeyEdit WithOwnBytes(KeyEdit edit) => edit with { Value = edit.Value.ToArray() };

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
