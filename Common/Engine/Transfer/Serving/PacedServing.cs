using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>
/// An endless stream that does not depend on the log. It is not polled: it says when it is due, wakes the thread when
/// that changes, and sends its own signs of life.
/// </summary>
internal abstract class PacedServing : Serving
{
    /// <summary>When it wants its next step, if it has credit.</summary>
    public abstract long DueMicros { get; }

    public sealed override LogIndex Position => LogIndex.Zero;

    public sealed override bool IsComplete => false;

    public sealed override LogIndex Pinned => new(ulong.MaxValue);

    /// <summary>Takes the body of a <see cref="TransferMessageType.Follow"/>; returns why the stream must end.
    /// </summary>
    public abstract Refusal? Follow(ReadOnlySpan<byte> body);

    /// <summary>The receiver has consumed so many chunks.</summary>
    public abstract void NoteCredit(uint chunks);
}
