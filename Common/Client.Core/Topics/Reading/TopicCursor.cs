using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Where the reader of a compacted topic has got the messages before its cursor, if that matters.</summary>
internal enum CursorOrigin
{
    Any,

    /// <summary>From replicas, which have left out messages for newer ones that it has not read yet.</summary>
    Replica,

    /// <summary>From a Logger, which also has the values whose tombstones the replicas have removed.</summary>
    Logger,
}

/// <summary>
/// The next offset to read in all partitions of a topic, as <c>ID_0.5.7</c>, or in one of them, as <c>ID_p2.7</c>.
/// <c>_r</c> or <c>_l</c> at the end names its <see cref="CursorOrigin"/>.
/// </summary>
/// <param name="topicId">Keeps it from fitting a topic that was created again, or restored.</param>
/// <param name="only">The one partition; null for all.</param>
/// <param name="offsets">One for each partition that it covers.</param>
internal sealed class TopicCursor(ulong topicId, int? only, ulong[] offsets)
{
    private const string ReplicaSuffix = "_r";
    private const string LoggerSuffix = "_l";

    public ulong TopicId => topicId;

    public CursorOrigin Origin { get; set; }

    /// <summary>The end of its text, which names the origin.</summary>
    public string Suffix => SuffixOf(Origin);

    public int? Only => only;

    /// <summary>A reader advances them in place.</summary>
    public ulong[] Offsets => offsets;

    /// <summary>Grows whenever the cursor advances in any partition.</summary>
    public ulong Progress => offsets.Aggregate(static (sum, offset) => sum + offset);

    /// <summary>Reads a cursor; null if the text is not one.</summary>
    public static TopicCursor? Parse(string text)
    {
        CursorOrigin origin = text switch
        {
            _ when text.EndsWith(ReplicaSuffix, StringComparison.Ordinal) => CursorOrigin.Replica,
            _ when text.EndsWith(LoggerSuffix, StringComparison.Ordinal) => CursorOrigin.Logger,
            _ => CursorOrigin.Any,
        };
        TopicCursor? cursor = ParseOffsets(text[..^SuffixOf(origin).Length]);
        cursor?.Origin = origin;
        return cursor;
    }

    /// <summary>The partition of one of <see cref="Offsets"/>.</summary>
    public int PartitionAt(int index) => only ?? index;

    /// <summary>The first boundary that it has not reached. A cursor of one partition waits at none.</summary>
    public TopicBoundary? NextOf(IReadOnlyList<TopicBoundary> boundaries) =>
        only is null ? boundaries.NextFor(offsets) : null;

    /// <summary>The same place in a topic that has got more partitions.</summary>
    public TopicCursor In(TopicInfo grown)
    {
        ulong[] added = new ulong[only is null ? grown.Partitions.Count - offsets.Length : 0];
        return new TopicCursor(grown.Id, only, [.. offsets, .. added]) { Origin = Origin };
    }

    /// <summary>A cursor for the same partitions, with other offsets.</summary>
    public TopicCursor At(IEnumerable<ulong> others) => new(topicId, only, [.. others]) { Origin = Origin };

    /// <summary>The part of its text before one of the offsets.</summary>
    public string TextBefore(int index) =>
        $"{topicId}_{(only is null ? "" : $"p{only}.")}{string.Join('.', offsets[..index])}{(index > 0 ? "." : "")}";

    /// <summary>The part between that offset and the <see cref="Suffix"/>.</summary>
    public string TextAfter(int index) =>
        index == offsets.Length - 1 ? "" : $".{string.Join('.', offsets[(index + 1)..])}";

    public override string ToString() => $"{TextBefore(0)}{string.Join('.', offsets)}{Suffix}";

    private static string SuffixOf(CursorOrigin origin) => origin switch
    {
        CursorOrigin.Replica => ReplicaSuffix,
        CursorOrigin.Logger => LoggerSuffix,
        _ => "",
    };

    private static TopicCursor? ParseOffsets(string text)
    {
        if (text.Split('_', 2) is not [var id, var rest])
            return null;
        bool isSingle = rest.StartsWith('p');
        string[] parts = [id, .. rest[(isSingle ? 1 : 0)..].Split('.', TopicLimits.PartitionsMax)];
        ulong[] numbers = new ulong[parts.Length];
        for (int i = 0; i < parts.Length; i++)
        {
            if (!ulong.TryParse(parts[i], NumberStyles.None, CultureInfo.InvariantCulture, out numbers[i]))
                return null;
        }
        return !isSingle ? new TopicCursor(numbers[0], null, numbers[1..])
            : numbers is [_, < TopicLimits.PartitionsMax, _] ? new(numbers[0], (int)numbers[1], numbers[2..])
            : null;
    }
}
