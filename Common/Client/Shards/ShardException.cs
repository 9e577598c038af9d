namespace Chorus.Common.Shards;

/// <summary>A change of the shard map, or a step of a move, was refused or could not be made.</summary>
/// <param name="message">The cause.</param>
/// <param name="cure">The fix; may be empty.</param>
internal sealed class ShardException(string message, string cure = "") : Exception(message)
{
    /// <summary>The fix; may be empty.</summary>
    public string Cure => cure;

    /// <summary>Whether the cause is a group that was restored, and waits for a rebind.</summary>
    public bool IsUnbound { get; init; }

    /// <summary>The response that was the cause; null if a rule was.</summary>
    public Client.ClientResult? Result { get; init; }
}
