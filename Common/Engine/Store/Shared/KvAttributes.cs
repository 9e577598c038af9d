namespace Chorus.Common.KeyValue;

/// <summary>
/// What belongs to a value besides its bytes, from the first edit on that a cluster has seen. The default says that the
/// value was written before, and has neither flags nor an expiry.
/// </summary>
internal struct KvAttributes
{
    /// <summary>Index of the command that wrote the value; 0: older than the first edit.</summary>
    public ulong Version;

    /// <summary>When it expires, as Unix time in milliseconds; 0: never.</summary>
    public long ExpiresMs;

    /// <summary>What a client stores beside the value.</summary>
    public uint Flags;

    /// <summary>Where <see cref="KvExpiries"/> has it; belongs to the replica, not to the state.</summary>
    public int ExpiryPlace;

    /// <summary>Whether there is nothing to say of the value.</summary>
    public readonly bool IsDefault => Version == 0 && ExpiresMs == 0 && Flags == 0;

    /// <summary>Whether the value has expired.</summary>
    /// <param name="timeMicros">Time in the log.</param>
    public readonly bool IsDue(long timeMicros) => ExpiresMs != 0 && ExpiresMs <= timeMicros / 1_000;
}
