using Chorus.Common.Client;

namespace Chorus.Doors;

/// <summary>
/// The line <c>set KEY FLAGS EXPTIME BYTES [noreply]</c> and its like; <c>cas</c> has the version behind BYTES.
/// </summary>
internal readonly record struct StorageLine
{
    /// <summary>Whether the line says how long its value is. If so, that value follows even an unsound line.</summary>
    public bool HasValue { get; private init; }

    /// <summary>Whether all its words are valid.</summary>
    public bool IsSound { get; private init; }

    public bool IsQuiet { get; private init; }

    public int ValueBytes { get; private init; }

    public uint Flags { get; private init; }

    public Exptime Expiry { get; private init; }

    public ulong Version { get; private init; }

    public static StorageLine Of(Words words, bool isCas)
    {
        int count = isCas ? 6 : 5;
        var line = new StorageLine { IsQuiet = words.Count > count && words.EndsWith("noreply"u8) };
        if (words.Count < count || words.Count > count + 1 || !words.TryNumber(4, out ulong length)
            || length > int.MaxValue - 2)
            return line;
        line = line with { HasValue = true, ValueBytes = (int)length };
        ulong version = 0;
        if (!StorageCommands.IsKey(words[1]) || !words.TryNumber(2, out ulong flags) || flags > uint.MaxValue
            || !words.TrySigned(3, out long seconds) || (isCas && !words.TryNumber(5, out version)))
            return line;
        return line with { IsSound = true, Flags = (uint)flags, Expiry = new Exptime(seconds), Version = version };
    }

    /// <summary>The edit that stores a value with the flags and the expiry of this line.</summary>
    public KeyEdit EditOf(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) =>
        Expiry.For(new KeyEdit(key) { Value = value, Flags = Flags });
}
