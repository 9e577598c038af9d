namespace Chorus.Common.Protocol;

/// <summary>The rules of <see cref="TopicSettings.Declared"/>.</summary>
internal static class DeclaredSettings
{
    /// <summary>The most that those of one topic take, encoded.</summary>
    public const int BytesMax = 4096;

    /// <summary>With <see cref="Compression.Producer"/>, it may name gzip, snappy or lz4 for all batches.</summary>
    public const string CompressionType = "compression.type";

    /// <summary>The refusal of more.</summary>
    public const string TooLongText = "the names and values of a topic's settings can have up to 4 KiB in all";

    /// <summary>Whether they are within the limit.</summary>
    public static bool Fit(IEnumerable<DeclaredSetting> settings) =>
        settings.Sum(setting => (long)setting.CalculateSize() + 2) <= BytesMax;

    /// <summary>Applies changes. The result is ordered by name, and has no unknown fields.</summary>
    public static List<DeclaredSetting> Merge(IEnumerable<DeclaredSetting> stored, IEnumerable<DeclaredSetting> changes)
    {
        var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (DeclaredSetting setting in stored.Concat(changes))
        {
            if (setting.HasValue)
                values[setting.Name] = setting.Value;
            else
                values.Remove(setting.Name);
        }
        return [.. values.Select(entry => new DeclaredSetting { Name = entry.Key, Value = entry.Value })];
    }
}
