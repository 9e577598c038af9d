using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// A change of a key, and the conditions under which it is made. Several can be applied atomically
/// (<see cref="KvClient.EditAsync(IReadOnlyList{KeyEdit}, CancellationToken)"/>).
/// </summary>
/// <param name="Key">The key; at least one byte.</param>
/// <param name="Edit">The kind of edit.</param>
public sealed record KeyEdit(ReadOnlyMemory<byte> Key, KvEdit Edit = KvEdit.Put)
{
    /// <summary>The value to put, append or prepend; for a number, the initial value of a missing key.</summary>
    public ReadOnlyMemory<byte> Value { get; init; }

    /// <summary>Whether the key must exist, or must not. Default: no condition.</summary>
    public KvPresence Presence { get; init; }

    /// <summary>The version that the value must have; null: any.</summary>
    public ulong? Version { get; init; }

    /// <summary>The required current value; null: any.</summary>
    public ReadOnlyMemory<byte>? Expected { get; init; }

    /// <summary>A number that is stored beside the value.</summary>
    public uint Flags { get; init; }

    /// <summary>
    /// Time to live, measured in log time with millisecond precision; a negative value expires at once. Null: use
    /// <see cref="Expires"/>.
    /// </summary>
    public TimeSpan? Lifetime { get; init; }

    /// <summary>When the value expires; null: never.</summary>
    public DateTimeOffset? Expires { get; init; }

    /// <summary>The amount to add to or subtract from a number.</summary>
    public ulong Delta { get; init; }

    /// <summary>The bytes of a command that makes some edits, all or none.</summary>
    /// <param name="edits">At least one, at most 128.</param>
    internal static byte[] Encode(IReadOnlyList<KeyEdit> edits) => ToCommand(edits).ToByteArray();

    /// <summary>The same before it is serialized.</summary>
    internal static KvCommand ToCommand(IReadOnlyList<KeyEdit> edits)
    {
        KvCommand command = edits[0].ToMessage();
        command.Operation = KvCommand.Types.Operation.Edit;
        for (int i = 1; i < edits.Count; i++)
            command.Also.Add(edits[i].ToMessage().ToByteString());
        return command;
    }

    private KvCommand ToMessage()
    {
        var message = new KvCommand
        {
            Key = UnsafeByteOperations.UnsafeWrap(Key),
            Value = UnsafeByteOperations.UnsafeWrap(Value),
            Edit = Edit,
            Presence = Presence,
            Flags = Flags,
            Delta = unchecked((long)Delta),
        };
        if (Version is { } version)
            message.Version = version;
        if (Expected is { } expected)
            message.Expected = UnsafeByteOperations.UnsafeWrap(expected);
        // 0 would say that it never expires.
        if (Lifetime is { } lifetime)
            message.LifetimeMs = lifetime == TimeSpan.Zero ? -1 : (long)Math.Clamp(
                Math.Ceiling(lifetime.TotalMilliseconds), long.MinValue / 2, long.MaxValue / 2);
        else if (Expires is { } expires)
            message.ExpiresMs = (ulong)Math.Max(1, expires.ToUnixTimeMilliseconds());
        return message;
    }
}

/// <summary>A value with its metadata.</summary>
/// <param name="Key">The key; empty if the request named it.</param>
/// <param name="Value">The value; empty if only keys were requested.</param>
/// <param name="Version">
/// Index in the log of the command that wrote the value; 0: versions are not enabled in the cluster.
/// </param>
/// <param name="Flags">The number that a client has stored beside it.</param>
/// <param name="Expires">When it expires; null: never.</param>
/// <param name="Left">Remaining time to live, in log time; null: no expiry.</param>
public sealed record KeyEntry(
    ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value, ulong Version, uint Flags, DateTimeOffset? Expires,
    TimeSpan? Left)
{
    /// <summary>The length of the whole value, if a listing has cut <see cref="Value"/> off.</summary>
    internal int? WholeBytes { get; private init; }

    /// <summary>
    /// Decodes the entry in the result of <c>KvClient.ReadAsync</c>, or of an edit whose condition failed. Null if the
    /// result has no entry.
    /// </summary>
    public static KeyEntry? Of(in ClientResult result) =>
        result.Code is Code.Ok or Code.ConditionFailed && KvEntry.Parser.ParseOrNull(result.Payload.Span) is { } entry
            ? From(entry)
            : null;

    internal static KeyEntry From(KvEntry entry) => new(
        entry.Key.Memory, entry.Value.Memory, entry.Version, entry.Flags,
        entry.ExpiresMs == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds((long)entry.ExpiresMs),
        entry.ExpiresMs == 0 ? null : TimeSpan.FromMilliseconds(entry.LeftMs))
    {
        WholeBytes = entry.WholeBytes == 0 ? null : (int)entry.WholeBytes,
    };
}
