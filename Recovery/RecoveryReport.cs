using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Common.KeyValue;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Common.Transfer;

namespace Chorus.Recovery;

/// <summary>What is printed at the end.</summary>
internal static class RecoveryReport
{
    /// <summary>Four plain numbers, one a line, and then the same for people.</summary>
    public static string Text(RecoveryResult result, RecoveryOptions options) =>
        $"{Numbers([result])}\n\n{Summary(result, options)}";

    /// <summary>The sums over the groups of a store, and then each group, as text or as JSON.</summary>
    public static string OfStore(IReadOnlyList<RecoveryResult> groups, RecoveryOptions options)
    {
        long keys = groups.Sum(group => (long)group.Part!.Keys);
        if (!options.Json)
        {
            return $"{Numbers(groups)}\n\n{string.Concat(groups.Select(group => $"{Summary(group, options)}\n\n"))}"
                + Row("store", $"{Plural.Grouped(keys, "key")}, each slot served once; not one moment across groups");
        }
        return new JsonObject
        {
            ["transfer_ns"] = groups.Sum(group => Nanoseconds(group.Transfer)),
            ["install_ns"] = groups.Sum(group => Nanoseconds(group.Install)),
            ["bytes"] = groups.Sum(group => group.Bytes),
            ["commands"] = groups.Sum(group => group.Commands),
            ["keys"] = keys,
            ["equal"] = groups.Aggregate((bool?)true, (all, group) => all & group.IsEqual),
            ["groups"] = new JsonArray([.. groups.Select(group => Node(group, options))]),
        }.ToJsonString();
    }

    /// <summary>One object on one line.</summary>
    public static string Json(RecoveryResult result, RecoveryOptions options) => Node(result, options).ToJsonString();

    private static string Numbers(IReadOnlyList<RecoveryResult> results) => string.Join(
        '\n', Number(results.Sum(one => Nanoseconds(one.Transfer))),
        Number(results.Sum(one => Nanoseconds(one.Install))), Number(results.Sum(one => one.Bytes)),
        Number(results.Sum(one => one.Commands)));

    private static string Summary(RecoveryResult result, RecoveryOptions options)
    {
        var lines = new List<string>
        {
            Row("transfer", $"{Seconds(result.Transfer)} "
                + (options.LogFolder is null ? "from the first request to the last chunk, " : "spent reading, ")
                + Rate(result.Bytes, result.Transfer)),
            Row("install", $"{Seconds(result.Install)} spent applying"
                + (options.LogFolder is null ? ", overlapping with the transfer" : "")),
            Row("both together", Seconds(result.Wall)),
            Row("received", $"{Count(result.Bytes)} bytes, {Plural.Grouped(result.Records, "record")}, "
                + $"{Count(result.Commands)} of them commands"
                + (result.ImageBytes > 0 ? $"; {Count(result.ImageBytes)} bytes are slots" : "")),
            Row("index", result.Snapshot is { } snapshot
                ? $"snapshot at {snapshot.Index} ({Count(snapshot.LengthBytes)} bytes), then the log to {result.Last}"
                : $"{result.First} to {result.Last}"),
            Row("keys", Count(result.Part?.Keys ?? result.Keys)),
            Row("digest", result.Digest),
            Row("replicas", Verdict(result)),
        };
        if (result.Topics > 0)
        {
            lines.Insert(lines.Count - 2, Row("topics", Count(result.Topics) + (options.OutDirectory is null
                ? "; their message files were not fetched, which -out does"
                : ", with their messages")));
        }
        if (result.Part is { } part)
            lines.Insert(0, Row("state of", options.Shards ? $"{part}" : $"{part}; -shards recovers all groups"));
        foreach (FetchSourceReport source in result.Sources)
        {
            string trouble = source.Trouble.Length > 0 ? $"; {source.Trouble}" : "";
            lines.Add(Row($"from {source.Address}", $"{Count(source.Bytes)} bytes{trouble}"));
        }
        foreach (string sentence in result.Coverage?.Sentences() ?? [])
            lines.Add(Row("warning", sentence));
        if (options.OutDirectory is { } path)
        {
            lines.Add("");
            lines.Add($"{path} holds the log of node {options.NodeName}. Start it, with the -hjoin address of any "
                + "member and its own ports:");
            lines.Add(
                $"  {Program(result.StateBase)} -id {options.NodeName} -data {ShellWord.Of(path)} -join HOST:PORT");
        }
        return string.Join('\n', lines);
    }

    private static JsonObject Node(RecoveryResult result, RecoveryOptions options)
    {
        var sources = new JsonArray();
        foreach (FetchSourceReport source in result.Sources)
        {
            sources.Add((JsonNode)new JsonObject
            {
                ["address"] = source.Address,
                ["bytes"] = source.Bytes,
                ["trouble"] = source.Trouble,
            });
        }
        return ShardPart.AddTo(result.Part, new JsonObject
        {
            ["transfer_ns"] = Nanoseconds(result.Transfer),
            ["install_ns"] = Nanoseconds(result.Install),
            ["bytes"] = result.Bytes,
            ["commands"] = result.Commands,
            ["wall_ns"] = Nanoseconds(result.Wall),
            ["records"] = result.Records,
            ["image_bytes"] = result.ImageBytes,
            ["snapshot_index"] = result.Snapshot?.Index.Value ?? 0,
            ["snapshot_bytes"] = result.Snapshot?.LengthBytes ?? 0,
            ["cluster_id"] = result.ClusterId.ToString(),
            ["first_index"] = result.First.Value,
            ["last_index"] = result.Last.Value,
            ["keys"] = result.Keys,
            ["topics"] = result.Topics,
            ["messages_fetched"] = options.OutDirectory is not null,
            ["digest"] = result.Digest,
            ["replicas_digest"] = result.Comparison.Digest,
            ["equal"] = result.IsEqual,
            ["not_compared_because"] = result.IsEqual is null ? result.Comparison.WhyNot : null,
            ["compared_with"] = new JsonArray([.. result.Comparison.Replicas.Select(id => JsonValue.Create(id))]),
            ["sources"] = sources,
            ["coverage"] = result.Coverage?.ToJson(),
            ["out"] = options.OutDirectory,
        });
    }

    private static string Program(string stateBase) => stateBase.Length == 0
        ? "Kvstore"
        : SlotGeometry.TryParse(stateBase, out SlotGeometry slots)
            ? string.Create(
                CultureInfo.InvariantCulture, $"DiskStorage -slots {slots.Slots} -slotsize {slots.SlotBytes}")
            : $"Kvstore -{stateBase}";

    private static string Verdict(RecoveryResult result)
    {
        string who = string.Join(", ", result.Comparison.Replicas);
        return result.IsEqual switch
        {
            true => $"equal: the state of {who} at index {result.Last}",
            false => $"DIFFERENT: {who} had {result.Comparison.Digest} at index {result.Last}",
            null => $"not compared, because {result.Comparison.WhyNot}",
        };
    }

    private static string Row(string name, string text) => $"{name,-15} {text}";

    private static long Nanoseconds(TimeSpan time) => (long)time.TotalNanoseconds;

    private static string Number(long value) => value.ToString(CultureInfo.InvariantCulture);

    private static string Count(long value) => value.ToString("#,0", CultureInfo.InvariantCulture);

    private static string Seconds(TimeSpan time) =>
        time.TotalSeconds.ToString("0.000", CultureInfo.InvariantCulture) + " s";

    private static string Rate(long bytes, TimeSpan time) => string.Create(
        CultureInfo.InvariantCulture, $"{bytes / Math.Max(1e-6, time.TotalSeconds) / 1e6:0} MB/s");
}
