using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Makes a new member wait until the others have finished their messages of the partitions that it has taken.
/// </summary>
/// <remarks>
/// The cluster moves partitions at once, so members signal through the ends of their leases, which all can read. A
/// member learns by its first renewal what it has lost. While it finishes a message of such a partition, each renewal
/// moves the end of its lease by a long step. So a later renewal with a short step says that it has finished. This
/// saves handlers from running twice; that effects are applied once does not depend on it.
/// </remarks>
/// <param name="newcomer">The name of the new member.</param>
/// <param name="finishTime">How long it waits instead if its own requests are too slow to see single steps.</param>
internal sealed class Handover(string newcomer, TimeSpan finishTime)
{
    /// <summary>Ends the name of a member that signals in this way.</summary>
    public const string NameSuffix = ".h";

    /// <summary>The time between the renewals of a member that is finishing.</summary>
    public const long FinishingIntervalMs = 4_000;

    /// <summary>What it adds to its lease for that time, in which the log's clock may run a quarter fast.</summary>
    public const long FinishingExtraMs = FinishingIntervalMs * 5 / 4;

    private const long ShortStepMicrosMax = 3_000_000;

    // For members that do not signal, such as clients in other languages.
    private const int RenewalsWithoutSignal = 3;

    private const long SlowLookMs = 2_000;

    // More than an outage causes.
    private const int SlowLooksMin = 3;

    private Dictionary<string, Progress>? _others;
    private long? _lookedAtMs;
    private long _slowSinceMs;
    private int _slowLooks;

    /// <summary>Whether each other member has finished, or is gone.</summary>
    /// <param name="members">The members now. Those of the first call are awaited.</param>
    /// <param name="nowMs">The time.</param>
    public bool IsOver(IEnumerable<ConsumerMember> members, long nowMs)
    {
        _others ??= members.Where(member => member.Name != newcomer)
            .ToDictionary(member => member.Name, member => new Progress(member.ExpiresMicros));
        bool isOver = true;
        foreach (ConsumerMember member in members)
        {
            if (!_others.TryGetValue(member.Name, out Progress? progress))
                continue;
            progress.Note(member);
            isOver &= progress.HasFinished;
        }
        return isOver || HasWaitedBlindly(nowMs);
    }

    private bool HasWaitedBlindly(long nowMs)
    {
        _slowLooks = nowMs - _lookedAtMs >= SlowLookMs ? _slowLooks + 1 : 0;
        _lookedAtMs = nowMs;
        if (_slowLooks == 0)
            _slowSinceMs = nowMs;
        return _slowLooks >= SlowLooksMin && nowMs - _slowSinceMs >= finishTime.TotalMilliseconds;
    }

    private sealed class Progress(long expiresMicros)
    {
        private long _expiresMicros = expiresMicros;
        private int _renewals;

        public bool HasFinished { get; private set; }

        public void Note(ConsumerMember member)
        {
            long stepMicros = member.ExpiresMicros - _expiresMicros;
            if (stepMicros == 0)
                return;
            _expiresMicros = member.ExpiresMicros;
            _renewals++;
            HasFinished |= member.Name.EndsWith(NameSuffix, StringComparison.Ordinal)
                ? _renewals > 1 && stepMicros <= ShortStepMicrosMax
                : _renewals >= RenewalsWithoutSignal;
        }
    }
}
