using Chorus.Common.Hosting;

namespace Chorus.Doors;

/// <summary>What the memcached port is told.</summary>
internal sealed record MemcachedOptions
{
    /// <summary>Where it listens.</summary>
    public required HostEndpoint Endpoint { get; init; }

    /// <summary>
    /// Whether <c>flush_all</c> may remove keys: it removes all, whoever has written them. Default false.
    /// </summary>
    public bool AllowsFlush { get; init; }

    /// <summary>Tells any thread how many keys the replica has, for <c>stats</c>; null: that is left out.</summary>
    public Func<int>? CountKeys { get; init; }

    /// <summary>TLS for every connection; null: plain text.</summary>
    internal ServerTls? Tls { get; init; }

    /// <summary>The tokens that a connection must send one of; null: it needs none.</summary>
    internal TrustedTokens? Tokens { get; init; }
}
