using System.Globalization;

namespace Chorus.Common.Protocol;

/// <summary>
/// Names the hidden topic that holds the blocks of a compacted one. Loggers and backups copy it like any other, but no
/// client can name it.
/// </summary>
internal static class Companions
{
    private const char Separator = '#';

    /// <summary>The name of a topic's companion.</summary>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="files">Its <see cref="TopicInfo.Files"/>, because topics that were deleted share the name.</param>
    public static string NameOf(string topic, ulong files) =>
        string.Create(CultureInfo.InvariantCulture, $"{topic}{Separator}{files:x}");

    /// <summary>Whether a name is that of a companion.</summary>
    public static bool IsName(string name) => name.Contains(Separator);

    /// <summary>The name of the topic that a companion belongs to.</summary>
    public static string OwnerOf(string name) => name[..name.IndexOf(Separator)];
}
