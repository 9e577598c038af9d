using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A handler throws this to get its message again after a delay of its choice. The call counts as a try that has
/// failed. If nothing was tried, throw <see cref="PostponeException"/>.
/// </summary>
public sealed class RetryAfterException : Exception
{
    /// <summary>Makes the request.</summary>
    /// <param name="delay">A negative one counts as zero, and a longer one as seven days.</param>
    /// <param name="message">Why; the dead letter shows it if this was the last try.</param>
    /// <param name="inner">The cause.</param>
    public RetryAfterException(TimeSpan delay, string? message = null, Exception? inner = null)
        : base(message ?? $"the handler has asked for a retry after {delay}", inner) =>
        Delay = TimeSpan.FromMilliseconds(Math.Clamp(delay.TotalMilliseconds, 0, JobRules.DelayMsMax));

    /// <summary>How long the message waits.</summary>
    public TimeSpan Delay { get; }
}
