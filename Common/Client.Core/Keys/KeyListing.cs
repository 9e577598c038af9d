namespace Chorus.Common.Client;

/// <summary>Which keys <see cref="KvClient.ListAsync"/> returns.</summary>
public sealed record KeyListing
{
    /// <summary>The key prefix. Default: all keys.</summary>
    public ReadOnlyMemory<byte> Prefix { get; init; }

    /// <summary>Only keys greater than this one, which need not exist. Default: from the first key on.</summary>
    public ReadOnlyMemory<byte> After { get; init; }

    /// <summary>Maximum entries per page, 1 to 10,000. Default 1,000. A page also ends at 16 MiB.</summary>
    public int Limit { get; init; } = Protocol.KvListing.EntriesDefault;

    /// <summary>Whether the values are left out. Default false.</summary>
    public bool KeysOnly { get; init; }

    /// <summary>The read mode. Default: that of the client's options.</summary>
    public Protocol.ReadMode Reads { get; init; }

    /// <summary>Most bytes of keys and values in a page; 0: the server's limit.</summary>
    internal int BytesMax { get; init; }

    /// <summary>The server cuts longer values off here; null: whole values.</summary>
    internal int? ValueBytesMax { get; init; }
}

/// <summary>Entries in byte order of their keys, all read at one index of the log.</summary>
/// <param name="Entries">The entries.</param>
/// <param name="Index">
/// The index of the log whose state they show. 0 from a sharded store, which reads each slot at one index.
/// </param>
/// <param name="Next">The request for the next page, valid at any replica; null after the last page.</param>
public sealed record KeyPage(IReadOnlyList<KeyEntry> Entries, ulong Index, KeyListing? Next);

/// <summary>The entries of several keys, all read at one index of the log.</summary>
/// <param name="Entries">One for each key, in the order of the request; null where the key does not exist.</param>
/// <param name="Index">
/// The index of the log whose state they show. 0 from a sharded store, which reads each slot at one index.
/// </param>
public sealed record KeyReads(IReadOnlyList<KeyEntry?> Entries, ulong Index);
