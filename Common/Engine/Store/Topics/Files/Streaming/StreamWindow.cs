namespace Chorus.Common.KeyValue;

/// <summary>Limits the bytes of a message stream that are in flight, by how long their credit takes to return.
/// </summary>
/// <remarks>
/// A fast, long link needs megabytes in flight. On a slow link the same amount would queue for a minute, and every new
/// message would wait behind it. So the window doubles with each round trip while credit returns about as quickly as
/// it ever has, and halves while it is late.
/// </remarks>
internal sealed class StreamWindow
{
    public const int BytesMax = 8 << 20;

    private const int BytesMin = 64 << 10;
    private const int FirstBytes = 256 << 10;
    private const long QueueMicrosMax = 100_000;

    private readonly Queue<(int Bytes, long SentMicros)> _inFlight = new();
    private long _inFlightBytes;
    private long? _roundTripMicros;

    /// <summary>How much may be in flight now. One chunk may exceed it.</summary>
    public int Bytes { get; private set; } = FirstBytes;

    /// <summary>The shortest time in which credit returns; 0 until any has.</summary>
    public long RoundTripMicros => _roundTripMicros ?? 0;

    /// <summary>Whether a chunk with batches may be sent. If not, only credit changes that.</summary>
    /// <remarks>A slow disk at the Logger may be late even with small chunks. Waiting makes fewer and larger ones.
    /// </remarks>
    public bool HasRoom(long nowMicros) =>
        !_inFlight.TryPeek(out var oldest) || (_inFlightBytes < Bytes && !IsLate(nowMicros - oldest.SentMicros));

    public void NoteSent(int bytes, long nowMicros)
    {
        _inFlight.Enqueue((bytes, nowMicros));
        _inFlightBytes += bytes;
    }

    public void NoteCredit(uint chunks, long nowMicros)
    {
        // A trickle of small chunks says nothing about what the link can carry.
        bool isFull = _inFlightBytes >= Bytes / 4;
        for (uint i = 0; i < chunks && _inFlight.TryDequeue(out var chunk); i++)
        {
            _inFlightBytes -= chunk.Bytes;
            long tookMicros = nowMicros - chunk.SentMicros;
            // If even the smallest window is late, the route has become longer.
            if (_roundTripMicros is null || tookMicros < _roundTripMicros || (Bytes == BytesMin && IsLate(tookMicros)))
                _roundTripMicros = tookMicros;
            if (IsLate(tookMicros))
                Bytes = Math.Max(BytesMin, Bytes - (chunk.Bytes / 2));
            else if (isFull)
                Bytes = Math.Min(BytesMax, Bytes + chunk.Bytes);
        }
    }

    private bool IsLate(long micros) => micros > (2 * _roundTripMicros) + QueueMicrosMax;
}
