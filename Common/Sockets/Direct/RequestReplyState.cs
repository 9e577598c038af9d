using System.Buffers.Binary;

namespace Chorus.Common.Messaging;

/// <summary>
/// Whose turn it is between a REQ and a REP socket, and what stands before the content of a question and its answer.
/// </summary>
internal sealed class RequestReplyState
{
    private const int FramesMax = 64;

    private readonly ZmqMessage _part = new();
    private uint _number = (uint)Random.Shared.Next();
    private byte[] _envelope = [];

    /// <summary>By which connection the question went or came; null: there is none.</summary>
    internal ReceiveBuffer? Partner { get; private set; }

    /// <summary>What precedes the answer to the question that came last: frames as they travel.</summary>
    internal ReadOnlySpan<byte> Envelope => _envelope;

    /// <summary>Makes what precedes a new question.</summary>
    /// <param name="wire">Where it goes, by whichever connection.</param>
    /// <param name="isNumbered">Whether the answer has to repeat a number.</param>
    internal void Ask(ZmtpConnection wire, bool isNumbered)
    {
        Partner = wire.Inlet;
        byte[] number = new byte[sizeof(uint)];
        BinaryPrimitives.WriteUInt32BigEndian(number, ++_number);
        _envelope = isNumbered
            ? [FrameFormat.More, sizeof(uint), .. number, FrameFormat.More, 0]
            : [FrameFormat.More, 0];
    }

    /// <summary>The question was answered.</summary>
    internal void End() => Partner = null;

    /// <summary>Takes what precedes an answer.</summary>
    /// <returns>False when it answers another question; then it was taken as a whole.</returns>
    internal bool TryTakeAnswer(ReceiveBuffer inlet)
    {
        ReadOnlySpan<byte> expected = _envelope;
        bool more = true;
        while (more && !expected.IsEmpty)
        {
            more = inlet.Take(_part);
            int length = expected[1];
            if (!_part.Span.SequenceEqual(expected.Slice(2, length)))
                break;
            expected = expected[(2 + length)..];
        }

        if (more && expected.IsEmpty && ReferenceEquals(inlet.Wire, Partner?.Wire))
            return true;
        Skip(inlet, more);
        return false;
    }

    /// <summary>Takes what precedes a question: everything up to an empty frame.</summary>
    /// <returns>False when there is none; then the message was taken as a whole.</returns>
    internal bool TryTakeQuestion(ReceiveBuffer inlet)
    {
        List<byte> envelope = [];
        Span<byte> header = stackalloc byte[FrameFormat.HeaderBytesMax];
        bool more = true;
        for (int i = 0; i < FramesMax && more; i++)
        {
            more = inlet.Take(_part);
            envelope.AddRange(header[..FrameFormat.WriteHeader(header, FrameFormat.More, _part.Length)]);
            envelope.AddRange(_part.Span);
            if (_part.Length > 0 || !more)
                continue;
            (_envelope, Partner) = ([.. envelope], inlet);
            return true;
        }

        Skip(inlet, more);
        return false;
    }

    private static void Skip(ReceiveBuffer inlet, bool more)
    {
        while (more)
            more = inlet.Take(null);
    }
}
