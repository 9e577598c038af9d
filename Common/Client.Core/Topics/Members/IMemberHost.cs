namespace Chorus.Common.Client;

/// <summary>Clock, timers and cluster of a <see cref="ConsumerMembership"/>.</summary>
/// <remarks>No callback runs within the call that has registered it. Callbacks do not block.</remarks>
internal interface IMemberHost
{
    /// <summary>Monotonic time.</summary>
    long NowMs { get; }

    /// <summary>Calls an action once, after a delay.</summary>
    void After(long delayMs, Action action);

    /// <summary>Calls an action when a request would leave now, which may be before this returns.</summary>
    void BeforeSending(Action action);

    /// <summary>Sends a command. Every failure is a result.</summary>
    void Write(byte[] command, Action<ClientResult> done);

    /// <summary>Sends a command that renews leases. It may overtake the others.</summary>
    void Renew(byte[] command, Action<ClientResult> done) => Write(command, done);

    /// <summary>Sends a query. Every failure is a result.</summary>
    void Read(byte[] query, Action<ClientResult> done);
}
