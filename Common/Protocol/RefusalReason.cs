using System.Text;

namespace Chorus.Common.Protocol;

/// <summary>
/// The payload of a refusal that lasts until an operator acts, so that sending the request again is pointless. Released
/// clients take an unknown <see cref="Code"/> for a server defect, and ignore the payload of a refusal.
/// </summary>
internal static class RefusalReason
{
    /// <summary>What a person does who sees <see cref="Moved"/>: clients that route follow it by themselves.</summary>
    public const string MovedCure = "Use a client that routes (Client or KvClient), or an HTTP or memcached port of "
        + "any group";

    /// <summary>
    /// With <see cref="Code.Overloaded"/>: a removal waits until the voters have verified their files. Unlike the
    /// others, this refusal ends by itself.
    /// </summary>
    public const string Verifying = "verifying";

    /// <summary>With <see cref="Code.Refused"/>: the write would exceed the memory quota.</summary>
    public static ReadOnlySpan<byte> MemoryFull => "memory_full"u8;

    /// <summary>With <see cref="Code.DiskFull"/>: neither a log cut nor another leader will help.</summary>
    public static ReadOnlySpan<byte> DiskFull => "disk_full"u8;

    /// <summary>With <see cref="Code.Refused"/>, before a <see cref="ShardRoute"/>: the request must take it.</summary>
    public static ReadOnlySpan<byte> Moved => "moved"u8;

    /// <summary>With <see cref="Code.BadRequest"/>: the caller may not send this request.</summary>
    public static ReadOnlySpan<byte> Denied => "denied"u8;

    /// <summary>With <see cref="Code.Refused"/>: the cluster lacks the version of the command.</summary>
    public static ReadOnlySpan<byte> CommandVersion => "command_version"u8;

    /// <summary>With <see cref="Code.Refused"/>: the log's time is far behind the voters' clocks.</summary>
    public static ReadOnlySpan<byte> ClockLag => "clock_lag"u8;

    /// <summary>With <see cref="Code.Refused"/>: the request names a time that has not come.</summary>
    public static ReadOnlySpan<byte> Future => "future"u8;

    /// <summary>Whether a response names another route for the request.</summary>
    public static bool IsMoved(Code code, ReadOnlySpan<byte> payload) =>
        code == Code.Refused && payload.StartsWith(Moved);

    /// <summary>Whether a response refuses a write at the memory quota.</summary>
    public static bool IsMemoryFull(Code code, ReadOnlySpan<byte> payload) =>
        code == Code.Refused && payload.SequenceEqual(MemoryFull);

    /// <summary>Whether a response holds back a removal while the voters verify their files.</summary>
    public static bool IsVerifying(Code code, ReadOnlySpan<byte> payload) =>
        code == Code.Overloaded && Ascii.Equals(payload, Verifying);

    /// <summary>Whether a response says that a disk will stay full.</summary>
    public static bool IsDiskFull(Code code, ReadOnlySpan<byte> payload) =>
        code == Code.DiskFull && payload.SequenceEqual(DiskFull);
}
