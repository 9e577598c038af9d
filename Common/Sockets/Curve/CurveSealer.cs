using static Chorus.Common.Messaging.CurveFormat;

namespace Chorus.Common.Messaging;

/// <summary>
/// Turns the frames that one side sends into MESSAGE commands. Whatever it has sealed must be sent, in order, because
/// the peer accepts no gap. Disposing it erases its key. Used by one thread at a time.
/// </summary>
/// <param name="key">Becomes the sealer's.</param>
/// <param name="isServer">Which side this is.</param>
/// <param name="lastCounter">Of this side's last command of the handshake.</param>
internal sealed class CurveSealer(BoxKey key, bool isServer, ulong lastCounter) : IDisposable
{
    /// <summary>The most by which a frame grows: its header may become a long one, too.</summary>
    internal const int GrowthBytesMax = MessageBytesMin + FrameFormat.HeaderBytesMax - 2;

    private ulong _lastCounter = lastCounter;

    /// <summary>The room that <see cref="Seal"/> needs for these frames.</summary>
    internal static int RoomFor(ReadOnlySpan<byte> frames)
    {
        int room = frames.Length;
        while (!frames.IsEmpty)
        {
            TakeFrame(ref frames, out _);
            room = checked(room + GrowthBytesMax);
        }
        return room;
    }

    /// <summary>Seals whole frames, as they would travel without keys.</summary>
    /// <returns>The number of bytes written.</returns>
    internal int Seal(ReadOnlySpan<byte> frames, Span<byte> to)
    {
        int written = 0;
        while (!frames.IsEmpty)
        {
            ReadOnlySpan<byte> data = TakeFrame(ref frames, out int flags);
            int length = MessageBytesMin + data.Length;
            // Without the outer flag for commands, as other libraries send and expect it.
            written += FrameFormat.WriteHeader(to[written..], flags: 0, length);
            Span<byte> command = to.Slice(written, length);
            Message.CopyTo(command);
            command[MessageBytesMin - 1] = flags switch
            {
                FrameFormat.More => MoreFlag,
                FrameFormat.Command => CommandFlag,
                _ => 0,
            };
            data.CopyTo(command[MessageBytesMin..]);
            _lastCounter = checked(_lastCounter + 1);
            key.SealInPlace(MessageNonce(isFromServer: isServer), _lastCounter, command[Message.Length..]);
            written += length;
        }
        return written;
    }

    public void Dispose() => key.Dispose();

    private static ReadOnlySpan<byte> TakeFrame(scoped ref ReadOnlySpan<byte> frames, out int flags)
    {
        int header = FrameFormat.ReadHeader(frames, out flags, out long length);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(header);
        ReadOnlySpan<byte> data = frames.Slice(header, (int)length);
        frames = frames[(header + data.Length)..];
        return data;
    }
}
