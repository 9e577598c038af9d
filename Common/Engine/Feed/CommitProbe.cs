using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>How far a source was at some time after it had been asked.</summary>
/// <param name="AskedAtMicros">When the question was sent, on the monotonic clock.</param>
/// <param name="LastIndex">Committed and durable at the source.</param>
/// <param name="Leads">Whether it has answered as the leader.</param>
internal readonly record struct CommitAnswer(long AskedAtMicros, LogIndex LastIndex, bool Leads)
{
    /// <summary>See <see cref="UpstreamCycle.Upstreams"/>; empty if the source is no Logger, or is older.</summary>
    public IReadOnlyList<string> Upstreams { get; init; } = [];

    /// <summary>See <see cref="Following.IsDetoured"/>.</summary>
    public bool IsDetoured { get; init; }

    /// <summary>See <see cref="Following.HearsOnlyFollowers"/>.</summary>
    public bool HearsOnlyFollowers { get; init; }

    /// <summary>A Logger's <see cref="RecorderProgress.ContactAtMicros"/> or earlier; null: not known.</summary>
    public long? ContactAtMicros { get; init; }

    /// <summary>The same for its <see cref="RecorderProgress.ReceivedAtMicros"/>.</summary>
    public long? ReceivedAtMicros { get; init; }
}

/// <summary>Asks sources at their transfer ports how far they are.</summary>
/// <remarks>
/// A heartbeat says that too, but it waits behind all records that were published before it, which may take minutes on
/// a thin link. Its arrival says nothing about its age. An answer is younger than its question, and sources of all
/// versions return the number of a request, so that number is the time of the question.
/// </remarks>
internal sealed class CommitProbe(ITransferClientTransport transport, Guid clusterId)
{
    private const long IntervalMicros = 1_000_000;

    // A question may be lost with its connection, or its answer may wait behind history.
    private const long RepeatMicros = 3_000_000;

    // Keeps the numbers apart from those of streams.
    private const ulong Mark = 1ul << 63;

    private readonly byte[] _frame = new byte[TransferHeader.SizeBytes];

    /// <summary>Sends a question, unless one was sent a moment ago.</summary>
    public void Ask(FeedSource source, long nowMicros)
    {
        long pauseMicros = source.Answer?.AskedAtMicros == source.AskedAtMicros ? IntervalMicros : RepeatMicros;
        if (source.Who.TransferAddress.Length == 0 || nowMicros - source.AskedAtMicros < pauseMicros)
            return;
        ulong number = Mark | (ulong)nowMicros;
        new TransferHeader { Type = TransferMessageType.Describe, ClusterId = clusterId, Stream = number }
            .Encode(_frame);
        if (transport.TrySend(source.Who.TransferAddress, _frame, default))
            source.AskedAtMicros = nowMicros;
    }

    /// <summary>Reads an answer; null for any other message.</summary>
    public CommitAnswer? Read(ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
    {
        if (!TransferHeader.TryDecode(header, out TransferHeader message)
            || message.Type != TransferMessageType.Description || message.Stream < Mark
            || message.ClusterId != clusterId || LogDescription.Parser.ParseOrNull(body) is not { } description)
            return null;
        long askedAtMicros = (long)(message.Stream - Mark);
        Following following = description.Following ?? new Following();
        long TimeOf(long ageMicros) => askedAtMicros - Math.Clamp(ageMicros, 0, long.MaxValue / 4);
        return new CommitAnswer(askedAtMicros, new LogIndex(description.LastIndex), description.Leads)
        {
            Upstreams = following.Upstreams,
            IsDetoured = following.IsDetoured,
            HearsOnlyFollowers = following.HearsOnlyFollowers,
            ContactAtMicros = following.HasContactAgeMicros ? TimeOf(following.ContactAgeMicros) : null,
            ReceivedAtMicros = following.HasReceiptAgeMicros ? TimeOf(following.ReceiptAgeMicros) : null,
        };
    }
}
