using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>One key of a queue with order by key.</summary>
/// <param name="Key">Its first 64 bytes as printable text. Empty for a moment after its backlog has formed.</param>
/// <param name="Jobs">Its unfinished jobs.</param>
public sealed record KeyDescription(string Key, long Jobs)
{
    internal static KeyDescription Of(KeyBacklog backlog) => new(backlog.Key, (long)backlog.Jobs);
}
