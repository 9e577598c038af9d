using System.Buffers;
using System.Runtime.CompilerServices;
using Chorus.Common.Storage;

namespace Chorus.Kafka.Wire;

/// <summary>
/// A growing buffer whose memory comes from the shared pool and counts against a budget, even beyond its limit: its
/// user waits for room first. Used by one task at a time.
/// </summary>
internal sealed class PooledBuffer(MemoryBudget budget) : IBufferWriter<byte>, IDisposable
{
    /// <summary>The most that one holds.</summary>
    public const int BytesMax = 128 << 20;

    private const int BytesMin = 256;
    private const int PooledBytesMax = 16 << 20;

    private byte[] _bytes = [];

    /// <summary>How much is written. A lower value takes bytes back.</summary>
    public int Length { get; set; }

    /// <summary>Valid until the next write.</summary>
    public Memory<byte> Written => _bytes.AsMemory(0, Length);

    /// <summary>Adds bytes, which the caller fills.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Span<byte> Append(int length)
    {
        Reserve(length);
        Span<byte> added = _bytes.AsSpan(Length, length);
        Length += length;
        return added;
    }

    public void Advance(int count) => Length += count;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        Reserve(sizeHint);
        return _bytes.AsMemory(Length);
    }

    public Span<byte> GetSpan(int sizeHint = 0)
    {
        Reserve(sizeHint);
        return _bytes.AsSpan(Length);
    }

    /// <summary>Gives the memory back, which leaves it empty.</summary>
    public void Dispose()
    {
        Replace([]);
        Length = 0;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Reserve(int more)
    {
        if (Math.Max(more, 1) > _bytes.Length - Length)
            Grow((long)Length + Math.Max(more, 1));
    }

    private void Grow(long needed)
    {
        if (needed > BytesMax)
            throw new InvalidDataException($"its response has more than {BytesMax} bytes");
        int size = (int)Math.Clamp(Math.Max(needed, 2L * _bytes.Length), BytesMin, BytesMax);
        byte[] larger = size <= PooledBytesMax ? ArrayPool<byte>.Shared.Rent(size) : new byte[size];
        Written.CopyTo(larger);
        Replace(larger);
    }

    private void Replace(byte[] bytes)
    {
        budget.Take(bytes.Length - _bytes.Length);
        if (_bytes.Length is > 0 and <= PooledBytesMax)
            ArrayPool<byte>.Shared.Return(_bytes);
        _bytes = bytes;
    }
}
