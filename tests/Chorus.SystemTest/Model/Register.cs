namespace Chorus.SystemTest;

internal enum Outcome
{
    Acknowledged,
    Refused,
    Unknown,
}

/// <summary>
/// The model of a key, or of two keys that are only written together. It has one writer, which writes each value once
/// and abandons the key after a delete, a value with an expiry, or an unknown outcome. So the states of the key form
/// one known sequence, and a value identifies its position in it. Position 0 is the key before its first write.
/// </summary>
internal sealed class Register(Run run, string[] keys)
{
    // The time of the log runs up to a quarter faster or slower than the wall clock, and may lag after a fail-over.
    private static readonly TimeSpan ExpiryLateMax = TimeSpan.FromSeconds(2);

    private readonly List<string?> _states = [null];
    private int _reached;
    private TimeSpan _expiresFrom;
    private TimeSpan _expiredBy = TimeSpan.MaxValue;
    private TimeSpan? _lifetime;

    public string[] Keys => keys;

    /// <summary>Whether the writer may write it again.</summary>
    public bool IsOpen { get; private set; } = true;

    public bool HasExpiry => _lifetime is not null;

    /// <summary>The position that a linearizable read must show at least, if it begins now.</summary>
    public int Floor
    {
        get
        {
            lock (_states)
                return run.Now > _expiredBy ? _states.Count - 1 : _reached;
        }
    }

    public string? ValueAt(int position)
    {
        lock (_states)
            return _states[position];
    }

    /// <summary>Called before a write is sent. A null value is a delete.</summary>
    public void Begin(string? value, TimeSpan? lifetime)
    {
        lock (_states)
        {
            _states.Add(value);
            if ((_lifetime = lifetime) is not { } time)
                return;
            _states.Add(null);
            _expiresFrom = run.Now + (time * 0.75);
        }
    }

    public void End(Outcome outcome)
    {
        lock (_states)
        {
            int position = _states.Count - (_lifetime is null ? 1 : 2);
            if (outcome == Outcome.Refused)
            {
                Run.Expect(_reached < position, $"{keys[0]}: the write of {_states[position]} was refused and applied");
                _states.RemoveRange(position, _states.Count - position);
                _lifetime = null;
                return;
            }
            IsOpen = outcome == Outcome.Acknowledged && _states[^1] is not null;
            if (outcome == Outcome.Unknown)
                return;
            _reached = Math.Max(_reached, position);
            NoteWritten();
        }
    }

    /// <summary>Checks a value that was read or watched, and returns its position.</summary>
    /// <param name="value">Null for a missing key.</param>
    /// <param name="floor">The earliest position that it may have.</param>
    /// <param name="reader">For the message.</param>
    public int Observe(string? value, int floor, string reader)
    {
        lock (_states)
        {
            int position = floor < _states.Count ? _states.IndexOf(value, floor) : -1;
            if (position < 0)
            {
                throw new ViolationException(
                    $"{reader} shows {keys[0]} = {value ?? "(missing)"}, but it must be one of "
                    + $"[{string.Join(", ", _states.Skip(floor).Take(5).Select(state => state ?? "(missing)"))}]");
            }
            bool hasExpired = _lifetime is not null && position == _states.Count - 1;
            Run.Expect(!hasExpired || run.Now >= _expiresFrom, $"{reader} shows {keys[0]} expired before its time");
            // The only proof that a write with an unknown outcome took place.
            if (position >= _states.Count - 2 && position > 0)
                NoteWritten();
            // A value may be reported as expired a moment before every other replica agrees.
            _reached = Math.Max(_reached, hasExpired ? position - 1 : position);
            return position;
        }
    }

    /// <summary>Whether a value with an expiry may still be there.</summary>
    public bool MayExpire
    {
        get
        {
            lock (_states)
                return _lifetime is not null && _expiredBy != TimeSpan.MaxValue && run.Now <= _expiredBy;
        }
    }

    private void NoteWritten()
    {
        if (_lifetime is { } time && _expiredBy == TimeSpan.MaxValue)
            _expiredBy = run.Now + (time * 1.35) + ExpiryLateMax;
    }
}
