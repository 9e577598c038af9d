using System.Text.Json;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Logger.Tools;

/// <summary>What <c>verify</c> has found about one cluster in a bucket.</summary>
internal sealed record BucketVerdict(
    string Location, ClusterEntry Cluster, FolderCheck Check, IReadOnlyList<RestorePlan> Ranges, bool IsDeep)
{
    private const int CallsMax = 16;
    private const int ShownProblemsMax = 20;

    /// <summary>The clusters that read its messages, and are not retired.</summary>
    public Guid[] Heirs { get; init; } = [];

    /// <summary>The time of the newest state that can be restored; null if none can.</summary>
    public long? NewestMicros => Ranges.Count > 0 ? Ranges[^1].LastMicros : null;

    /// <summary>Whether nothing is missing or damaged.</summary>
    public bool IsIntact => Check.Problems.Count == 0;

    /// <summary>Checks every cluster of a bucket.</summary>
    /// <param name="address">The bucket.</param>
    /// <param name="isDeep">Whether all objects are read, and not only listed.</param>
    /// <param name="skipsEarlierTimes">See <see cref="FolderCheck.SkipsEarlierTimes"/>.</param>
    /// <param name="context">Has the environment, and gets the progress.</param>
    /// <param name="stop">Ends it early.</param>
    /// <exception cref="ChorusException">The bucket cannot be read, or has no cluster.</exception>
    public static List<BucketVerdict> Of(
        BucketAddress address, bool isDeep, bool skipsEarlierTimes, ToolContext context, CancellationToken stop)
    {
        using var server = new S3Bucket(address, new BucketCredentials(context.Variable), stop);
        var root = new PatientBucket(server, stop);
        List<BucketVerdict> verdicts = [];
        HashSet<Guid> retired = Retirement.Clusters(root);
        foreach (ClusterEntry cluster in ClusterEntry.List(root))
        {
            cluster.ReadStateBase(root);
            var folder = BucketFolder.Of(root, cluster.Id);
            var check = new FolderCheck(root, cluster.Id)
            {
                IsRetired = retired.Contains(cluster.Id),
                SkipsEarlierTimes = skipsEarlierTimes,
            };
            if (isDeep)
            {
                using var progress = new DownloadProgress(context.Error, context.IsTerminal, check.Bytes);
                check.ReadAll(new ParallelCalls(CallsMax), progress.Add);
            }
            verdicts.Add(new BucketVerdict(folder.Location, cluster, check, check.Finish(), isDeep)
            {
                Heirs = [.. Inheritance.HeirsOf(root, cluster.Id).Select(heir => heir.ClusterId).Except(retired)],
            });
        }
        return verdicts.Count > 0 ? verdicts : throw ChorusException.Failed(
            "not_a_backup", $"no Logger has uploaded to {address}",
            "Name the -bucket of the Logger, or see in its log why it could not upload");
    }

    public string Text()
    {
        int more = Check.Problems.Count - ShownProblemsMax;
        string[] lines =
        [
            $"{Location}: {(IsIntact ? "intact" : "DAMAGED")}",
            $"{Cluster}: {Plural.Grouped(Check.Objects, "object")}, {DownloadProgress.TextOf(Check.Bytes)}, "
                + (IsDeep ? "all read" : "only listed (-deep reads them)"),
            .. Relations(),
            .. Ranges.Select(range => $"restorable: {range}"),
            .. Check.Problems.Take(ShownProblemsMax),
            .. more > 0 ? [$"and {Plural.Grouped(more, "more problem")}, which -o json lists"] : Array.Empty<string>(),
        ];
        return string.Join("\n  ", lines);
    }

    public void Write(Utf8JsonWriter json)
    {
        json.WriteStartObject();
        json.WriteString("folder", Location);
        json.WriteString("verdict", IsIntact ? "intact" : "damaged");
        json.WriteString("cluster", Cluster.Id);
        json.WriteString("group", Cluster.Group);
        json.WriteString("parent", Check.Parent?.ToString());
        json.WriteBoolean("retired", Check.IsRetired);
        json.WriteStartArray("heirs");
        Array.ForEach(Heirs, json.WriteStringValue);
        json.WriteEndArray();
        json.WriteNumber("objects", Check.Objects);
        json.WriteNumber("bytes", Check.Bytes);
        json.WriteBoolean("deep", IsDeep);
        json.WriteStartArray("restorable");
        foreach (RestorePlan range in Ranges)
        {
            json.WriteStartObject();
            json.WriteNumber("first_index", Math.Max(1, range.Base.Index));
            json.WriteNumber("last_index", range.Last);
            json.WriteString("first_time", range.Base.Index == 0 ? null : RestorePlan.TextOf(range.Base.TimeMicros));
            json.WriteString("last_time", RestorePlan.TextOf(range.LastMicros));
            json.WriteEndObject();
        }
        json.WriteEndArray();
        json.WriteStartArray("problems");
        Check.Problems.ForEach(json.WriteStringValue);
        json.WriteEndArray();
        json.WriteEndObject();
    }

    private IEnumerable<string> Relations()
    {
        if (Check.Parent is { } parent)
            yield return $"heir of cluster {parent}, whose folder has its older messages";
        else if (Ranges is [{ Base.Index: 0, Log: [var first, ..] }, ..])
            yield return $"began empty, before {RestorePlan.TextOf(first.TimeMicros)}";
        if (Heirs.Length > 0)
            yield return $"keeps messages for {string.Join(", ", Heirs)}";
        if (Check.IsRetired)
            yield return "retired: it expires under the retention of the other Loggers";
        else if (Heirs.Length > 0)
            yield return "if it or an heir is gone, no retention frees those objects until you run Logger retire";
    }
}
