namespace Chorus.Common.Protocol;

/// <summary>What keeps a cluster that has a leader, and serves reads, from storing writes.</summary>
internal static class WriteTrouble
{
    /// <summary>The words for <see cref="Status.CommitsHang"/>.</summary>
    public const string CommitsHang = "writes wait, and none has been committed for over 10 s";

    /// <summary>The trouble that a member reports, in words; empty if there is none.</summary>
    public static string Of(Status member) =>
        member.WritesRefused.Length > 0 ? $"writes are refused: {member.WritesRefused}"
        : member.CommitsHang ? CommitsHang
        : "";
}
