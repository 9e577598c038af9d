using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How one process works for a shared consumer.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="Consumer">The name of the consumer.</param>
internal sealed record WorkerOptions(string Topic, string Consumer)
{
    /// <summary>The attempts of a job that has no order, and the crashes in a row of one that has.</summary>
    public const int DefaultTries = 5;

    private const int DoublingsMax = 6;

    /// <summary>The default of <see cref="Lease"/>.</summary>
    public static TimeSpan DefaultLease { get; } = TimeSpan.FromSeconds(10);

    /// <summary>The default of <see cref="RetryDelay"/>.</summary>
    public static TimeSpan DefaultRetryDelay { get; } = TimeSpan.FromSeconds(1);

    /// <summary>How many jobs it holds at a time.</summary>
    public int Concurrency { get; init; } = 1;

    /// <summary>The order that its queue must have, and that a missing one gets. None accepts any.</summary>
    public JobOrder Order { get; init; }

    /// <summary>After this many attempts a job is a dead letter. For null, see <see cref="RetrySchedule"/>.</summary>
    public int? Tries { get; init; }

    /// <summary>The delay after the first failure.</summary>
    public TimeSpan RetryDelay { get; init; } = DefaultRetryDelay;

    /// <summary>The least time over which the attempts are spread; zero: only <see cref="Tries"/> counts.</summary>
    public TimeSpan RetryFor { get; init; }

    /// <summary>How long a job waits for a process that has crashed.</summary>
    public TimeSpan Lease { get; init; } = DefaultLease;

    /// <summary>How long a call of a handler may take.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromMinutes(1);

    /// <inheritdoc cref="MemberOptions.BeginsAtEnd"/>
    public bool BeginsAtEnd { get; init; }

    /// <summary>How long the server keeps a question for jobs.</summary>
    public uint WaitMs { get; init; } = 500;

    /// <summary>The delay before a retry. It doubles with each failure, up to 64 times the first.</summary>
    public static TimeSpan DelayAfter(long failures, TimeSpan first) =>
        first * (1 << (int)Math.Clamp(failures - 1, 0, DoublingsMax));
}
