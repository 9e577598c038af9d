using Chorus.Common.Replica;

namespace Chorus.Common.Chaos;

/// <summary>Messages that arrive later. What does not fit is lost. Owned by one thread.</summary>
internal sealed class DelayLine(IClock clock)
{
    private const long BytesMax = 64 << 20;

    private readonly PriorityQueue<Delayed, (long DueMicros, long Number)> _waiting = new();
    private long _bytes;
    private long _number;

    /// <summary>Copies a message, to be taken out again after its delay.</summary>
    /// <param name="address">Of the other member.</param>
    /// <param name="delayMs">How long it takes.</param>
    /// <param name="first">First frame.</param>
    /// <param name="second">Second frame.</param>
    /// <param name="third">Third frame.</param>
    /// <returns>Whether there was room.</returns>
    public bool TryAdd(
        string address, uint delayMs, ReadOnlySpan<byte> first, ReadOnlySpan<byte> second,
        ReadOnlySpan<byte> third = default)
    {
        int length = first.Length + second.Length + third.Length;
        if (_bytes + length > BytesMax)
            return false;
        _bytes += length;
        _waiting.Enqueue(
            new Delayed(address, first.ToArray(), second.ToArray(), third.ToArray()),
            (clock.MonotonicMicros + (delayMs * 1000L), _number++));
        return true;
    }

    /// <summary>Takes the next message that is due.</summary>
    public bool TryTake(out Delayed message)
    {
        message = default;
        if (!_waiting.TryPeek(out _, out var due) || due.DueMicros > clock.MonotonicMicros)
            return false;
        message = _waiting.Dequeue();
        _bytes -= message.First.Length + message.Second.Length + message.Third.Length;
        return true;
    }
}

/// <summary>A message on its way.</summary>
/// <param name="Address">Of the other member.</param>
/// <param name="First">First frame.</param>
/// <param name="Second">Second frame.</param>
/// <param name="Third">Third frame.</param>
internal readonly record struct Delayed(string Address, byte[] First, byte[] Second, byte[] Third);
