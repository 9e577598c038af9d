using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A handler throws this to get its message again later, as for a rate limit. That is no failure: it uses no try, and
/// is not logged. The effects of the call are dropped. Where messages have an order, the later ones wait.
/// </summary>
public sealed class PostponeException : Exception
{
    /// <summary>Makes the request.</summary>
    /// <param name="delay">A negative one counts as zero, and a longer one as seven days.</param>
    public PostponeException(TimeSpan delay)
        : base($"the handler has postponed its message by {delay}") =>
        Delay = TimeSpan.FromMilliseconds(Math.Clamp(delay.TotalMilliseconds, 0, JobRules.DelayMsMax));

    /// <summary>How long the message waits.</summary>
    public TimeSpan Delay { get; }
}
