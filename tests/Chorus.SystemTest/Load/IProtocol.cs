namespace Chorus.SystemTest;

/// <summary>A write to all keys of a register. A null value deletes them.</summary>
internal sealed record Write(string[] Keys, string? Value, string? Previous, TimeSpan? Lifetime);

/// <summary>The values of some keys as of one moment, null for a missing key.</summary>
internal sealed record Values(params string?[] All);

/// <summary>One way to reach a cluster, used by one caller.</summary>
internal interface IProtocol : IDisposable
{
    string Name { get; }

    bool HasTransactions { get; }

    bool HasExpiry { get; }

    Task<Outcome> WriteAsync(Write write);

    /// <summary>Reads all keys atomically if the protocol has transactions, else the first. Null: no answer.</summary>
    Task<Values?> ReadAsync(string[] keys);
}
