using static Chorus.Common.Messaging.CurveFormat;

namespace Chorus.Common.Messaging;

/// <summary>
/// Turns the MESSAGE commands that one side receives into frames, as they would travel without keys. The flags outside
/// a box are not authenticated, and are ignored. Disposing it erases its key. Used by one thread at a time.
/// </summary>
/// <param name="key">Becomes the opener's.</param>
/// <param name="isServer">Which side this is.</param>
/// <param name="lastCounter">Of the peer's last command of the handshake.</param>
internal sealed class CurveOpener(BoxKey key, bool isServer, ulong lastCounter) : IDisposable
{
    private ulong _lastCounter = lastCounter;

    /// <summary>Finds the whole frames at the beginning of what has been received.</summary>
    /// <param name="received">Unchecked bytes.</param>
    /// <param name="dataBytesMax">The limit on a frame in the clear.</param>
    /// <returns>Their bytes; -1 if already the first header is malformed or above the limit.</returns>
    internal static int MeasureWholeFrames(ReadOnlySpan<byte> received, long dataBytesMax)
    {
        int whole = 0;
        while (true)
        {
            int header = FrameFormat.ReadHeader(received[whole..], out _, out long length);
            if (header < 0 || length - MessageBytesMin > dataBytesMax)
                return whole > 0 ? whole : -1;
            if (header == 0 || length > received.Length - whole - header)
                return whole;
            whole += header + (int)length;
        }
    }

    /// <summary>Opens frames up to the first that fails. After that one, the key is erased.</summary>
    /// <param name="frames">As <see cref="MeasureWholeFrames"/> has found them.</param>
    /// <param name="to">At least as long, and elsewhere.</param>
    /// <param name="written">The bytes of the frames that have opened.</param>
    /// <returns>Whether all have.</returns>
    internal bool TryOpen(ReadOnlySpan<byte> frames, Span<byte> to, out int written)
    {
        written = 0;
        while (!frames.IsEmpty)
        {
            int header = FrameFormat.ReadHeader(frames, out _, out long length);
            ArgumentOutOfRangeException.ThrowIfNegativeOrZero(header);
            if (!TryOpenCommand(frames.Slice(header, (int)length), to[written..], out int frameBytes))
            {
                key.Dispose();
                return false;
            }
            written += frameBytes;
            frames = frames[(header + (int)length)..];
        }
        return true;
    }

    public void Dispose() => key.Dispose();

    private bool TryOpenCommand(ReadOnlySpan<byte> command, Span<byte> to, out int frameBytes)
    {
        frameBytes = 0;
        if (command.Length < MessageBytesMin || !command.StartsWith(Message))
            return false;

        // If any higher counter would do, an attacker on the path could remove frames unnoticed.
        ReadOnlySpan<byte> field = command[Message.Length..];
        if (_lastCounter == ulong.MaxValue || BoxKey.CounterOf(field) != _lastCounter + 1)
            return false;

        // The content is a byte of flags and the data. That byte lands where the header will end.
        int dataBytes = command.Length - MessageBytesMin;
        int header = FrameFormat.HeaderBytesFor(dataBytes);
        Span<byte> content = to.Slice(header - 1, 1 + dataBytes);
        if (!key.TryOpen(MessageNonce(isFromServer: !isServer), field, content))
            return false;
        if (content[0] is not (0 or MoreFlag or CommandFlag))
            return false;

        int flags = content[0] switch
        {
            MoreFlag => FrameFormat.More,
            CommandFlag => FrameFormat.Command,
            _ => 0,
        };
        frameBytes = FrameFormat.WriteHeader(to, flags, dataBytes) + dataBytes;
        _lastCounter++;
        return true;
    }
}
