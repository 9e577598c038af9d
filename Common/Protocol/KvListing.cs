namespace Chorus.Common.Protocol;

/// <summary>Limits of the queries for several keys, LIST and READ_MANY.</summary>
internal static class KvListing
{
    /// <summary>Entries of a page, unless the query names another limit.</summary>
    public const int EntriesDefault = 1_000;

    /// <summary>Most entries of a page, and most keys of a READ_MANY.</summary>
    public const int EntriesMax = 10_000;

    /// <summary>Most bytes of keys and values in a response. The first entry may have more.</summary>
    public const int BytesMax = 16 << 20;
}
