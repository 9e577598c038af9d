using System.Buffers;

namespace Chorus.Common.Messaging;

/// <summary>
/// What came by one connection and was not taken yet: frames as they travelled, in one buffer that exists only while
/// there is something in it. Whole messages can be taken after the connection has ended, too.
/// </summary>
/// <param name="descriptor">Of the connection.</param>
internal sealed class ReceiveBuffer(int descriptor)
{
    // Whoever has so many bytes waiting in whole messages is read further when some of them are taken.
    private const int WaitingBytesMax = 256 << 10;

    private const int SmallReadBytes = 1 << 10;
    private const int ReadBytesMin = 64 << 10;
    private const int ReadBytesMax = 1 << 20;
    private const int UnfinishedBytesMax = 1 << 29;
    private const int ShortBytesMax = 2 << 10;
    private const int HandedOverBytesMin = 256 << 10;
    private const int ReservedPerReceivedByte = 8;
    private const int ReservedBytesMax = 4 << 20;

    private byte[] _bytes = [];
    private int _taken;
    private int _seen;
    private int _end;
    private int _readBytes = ReadBytesMin;
    private bool _isFilled;
    private bool _isInMessage;

    internal int Descriptor => descriptor;

    /// <summary>The connection, which may have begun anew with another inlet.</summary>
    internal ZmtpConnection? Wire { get; init; }

    /// <summary>Whether the connection stands still.</summary>
    internal bool IsLive => Wire is { Stands: true } && ReferenceEquals(Wire.Inlet, this);

    /// <summary>The routing id under which a ROUTER hands the messages out.</summary>
    internal byte[] Identity { get; set; } = [];

    /// <summary>Whose key the connection was admitted with. Kept here, as messages outlive a connection.</summary>
    internal TrustedKey? Caller { get; set; }

    /// <summary>Whole messages that can be taken.</summary>
    internal int Messages { get; private set; }

    /// <summary>Whether it stands in the queue of those that have messages.</summary>
    internal bool IsQueued { get; set; }

    /// <summary>Whether enough waits for the moment.</summary>
    internal bool IsFull => Messages > 0 && _end - _taken >= WaitingBytesMax;

    /// <summary>Whether a message without an end fills all the room that there can be.</summary>
    internal bool IsOverfull => _end - _taken >= UnfinishedBytesMax;

    /// <summary>What has come and was not looked at.</summary>
    internal ReadOnlySpan<byte> Unseen => _bytes.AsSpan(_seen, _end - _seen);

    /// <summary>Makes room to read into.</summary>
    internal Span<byte> Room()
    {
        int live = _end - _taken;
        if (_isFilled)
            _readBytes = Math.Min(_readBytes * 2, ReadBytesMax);
        int wanted = Math.Max(_readBytes, Math.Min(live, UnfinishedBytesMax));
        int missing = MissingOfLongFrame();
        if (missing == 0)
        {
            if (_bytes.Length - _end < _readBytes / 2)
                MoveToFront(wanted);
            return _bytes.AsSpan(_end);
        }

        // A long frame is received where it will stay. The read ends with it, since what follows would have to move.
        if (_bytes.Length - _end < missing)
            MoveToFront(missing);
        return _bytes.AsSpan(_end, missing);
    }

    /// <summary>Makes room for a handshake, so that a stranger gets little more memory than it has sent.</summary>
    internal Span<byte> SmallRoom()
    {
        if (_bytes.Length - _end < SmallReadBytes / 2)
            MoveToFront(SmallReadBytes);
        return _bytes.AsSpan(_end);
    }

    /// <summary>Notes what was read into the room.</summary>
    internal void Add(int count)
    {
        _isFilled = _end + count == _bytes.Length;
        _end += count;
        if (count <= ReadBytesMin / 2)
            _readBytes = ReadBytesMin;
    }

    /// <summary>Adds frames that have been opened.</summary>
    /// <param name="rented">A buffer of the shared pool, which is no longer the caller's.</param>
    /// <param name="count">Bytes at its beginning.</param>
    internal void Append(byte[] rented, int count)
    {
        Tidy();
        if (_bytes.Length == 0)
        {
            (_bytes, _end) = (rented, count);
            return;
        }

        // Room for as much again, or a message of many frames would be moved for each of them.
        if (_bytes.Length - _end < count)
            MoveToFront(Math.Max(count, Math.Min(_end - _taken, UnfinishedBytesMax)));
        rented.AsSpan(0, count).CopyTo(_bytes.AsSpan(_end));
        _end += count;
        ArrayPool<byte>.Shared.Return(rented);
    }

    /// <summary>Looks at the next frame that came whole.</summary>
    /// <param name="lengthMax">Bytes that one may have.</param>
    /// <param name="flags">Of the frame.</param>
    /// <param name="body">Valid until anything else is done here.</param>
    /// <returns>1, or 0 when there is none, or -1 when what comes is no frame, or a too long one.</returns>
    internal int See(long lengthMax, out int flags, out ReadOnlySpan<byte> body)
    {
        body = default;
        int header = FrameFormat.ReadHeader(Unseen, out flags, out long length);
        if (header <= 0 || length > lengthMax)
            return header == 0 ? 0 : -1;
        if (length > _end - _seen - header)
            return 0;
        body = _bytes.AsSpan(_seen + header, (int)length);
        _seen += header + (int)length;
        if (flags != FrameFormat.Command)
            _isInMessage = flags == FrameFormat.More;
        else if (Messages == 0 && !_isInMessage)
            _taken = _seen;
        if (flags == 0)
            Messages++;
        return 1;
    }

    /// <summary>Passes over what was looked at; before the first message.</summary>
    internal void Forget(int count)
    {
        _seen += count;
        _taken = _seen;
    }

    /// <summary>Gives the buffer back where nothing is in it.</summary>
    internal void Tidy()
    {
        if (_taken < _end || _bytes.Length == 0)
            return;
        ArrayPool<byte>.Shared.Return(_bytes);
        _bytes = [];
        _taken = _seen = _end = 0;
    }

    /// <summary>
    /// Moves a short content to a short buffer. The next connection then reads into the same large one; otherwise a
    /// turn over many connections would take more large buffers than the pool keeps.
    /// </summary>
    internal void Shrink()
    {
        int live = _end - _taken;
        if (live is 0 or > ShortBytesMax || _bytes.Length < ReadBytesMin)
            return;
        byte[] before = _bytes;
        _bytes = ArrayPool<byte>.Shared.Rent(live);
        before.AsSpan(_taken, live).CopyTo(_bytes);
        (_seen, _end, _taken) = (_seen - _taken, live, 0);
        ArrayPool<byte>.Shared.Return(before);
    }

    /// <summary>The first frame of the next message, which stays.</summary>
    internal ReadOnlySpan<byte> First(out bool more)
    {
        Next(out int flags, out int at, out int length);
        more = (flags & FrameFormat.More) != 0;
        return _bytes.AsSpan(at, length);
    }

    /// <summary>Takes the next frame. There is one: a whole message is there, or the rest of it.</summary>
    /// <param name="message">Receives it; null: nobody.</param>
    /// <returns>Whether another one of the same message follows.</returns>
    internal bool Take(ZmqMessage? message)
    {
        Next(out int flags, out int at, out int length);
        bool more = (flags & FrameFormat.More) != 0;
        _taken = at + length;
        // It is cheaper to move what follows a long frame than the frame.
        if (message is not null && length >= HandedOverBytesMin && _end - _taken <= length / 2)
            message.Adopt(MoveRest(), at, length, more, descriptor, Caller);
        else
            message?.Set(_bytes.AsSpan(at, length), more, descriptor, Caller);
        if (!more)
        {
            // Commands behind the last message are nobody's.
            if (--Messages == 0 && !_isInMessage)
                _taken = _seen;
            Tidy();
        }

        return more;
    }

    /// <summary>Lets go of everything.</summary>
    internal void Release()
    {
        Messages = 0;
        _taken = _seen = _end;
        Tidy();
    }

    // Returns 0 unless a frame that can be handed over has begun. A peer gets memory for the rest only when it has sent
    // a fair share, and not for a mere header.
    private int MissingOfLongFrame()
    {
        int header = FrameFormat.ReadHeader(Unseen, out _, out long length);
        if (header <= 0 || length < HandedOverBytesMin || length / ReservedPerReceivedByte > Unseen.Length)
            return 0;
        long missing = length - (Unseen.Length - header);
        return missing is > 0 and <= ReservedBytesMax ? (int)missing : 0;
    }

    private void MoveToFront(int roomBytes)
    {
        int live = _end - _taken;
        byte[] before = _bytes;
        byte[] after = before.Length - live >= roomBytes ? before : ArrayPool<byte>.Shared.Rent(live + roomBytes);
        before.AsSpan(_taken, live).CopyTo(after);
        _bytes = after;
        (_seen, _end, _taken) = (_seen - _taken, live, 0);
        if (!ReferenceEquals(before, after) && before.Length > 0)
            ArrayPool<byte>.Shared.Return(before);
    }

    // Returns the old buffer. The new one is as long, since the next frame is likely to be.
    private byte[] MoveRest()
    {
        byte[] before = _bytes;
        _bytes = ArrayPool<byte>.Shared.Rent(before.Length);
        before.AsSpan(_taken.._end).CopyTo(_bytes);
        (_seen, _end, _taken) = (_seen - _taken, _end - _taken, 0);
        return before;
    }

    // Commands, which may stand between the frames of a message, were obeyed when they were seen.
    private void Next(out int flags, out int at, out int length)
    {
        while (true)
        {
            int header = FrameFormat.ReadHeader(_bytes.AsSpan(_taken, _seen - _taken), out flags, out long bytes);
            (at, length) = (_taken + header, (int)bytes);
            if ((flags & FrameFormat.Command) == 0)
                return;
            _taken = at + length;
        }
    }
}
