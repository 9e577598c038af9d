using Chorus.Bucket;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;

namespace Chorus.Client.Cluster;

/// <summary>What <c>boot -from</c> restores to the first node, before any node starts.</summary>
/// <param name="From">The bucket, or the full path of a backup or a Logger's folder on this machine.</param>
/// <param name="Cluster">The id of the cluster in it; null: the only one.</param>
/// <param name="To">The index or time; null: the newest state.</param>
internal sealed record BootRestore(string From, string? Cluster, string? To)
{
    private const string HeirAdvice = "restore it with -loggers 1 instead";

    private static readonly string[] SharedValues = ["bucket-endpoint", "bucket-addressing", "bucket-sse"];

    public bool IsDirectory => !From.Contains("://", StringComparison.Ordinal);

    /// <summary>Whether messages may be missing.</summary>
    public bool AllowsMissing { get; init; }

    /// <summary>The name of the Logger whose folder is restored; null for a backup or a bucket.</summary>
    public string? OldLogger { get; init; }

    /// <summary>The Logger of a plan that gets the history of a folder; null if none does.</summary>
    public ServerProcess? HeirIn(ClusterPlan plan) =>
        OldLogger is null ? null : plan.Loggers.Cast<ServerProcess?>().FirstOrDefault();

    /// <summary>The restore with a full path, if it is from a directory.</summary>
    /// <exception cref="ChorusException">That directory does not exist.</exception>
    public BootRestore Locate(string workingDirectory)
    {
        if (!IsDirectory)
            return this;
        string path = Path.GetFullPath(From, workingDirectory);
        FlagChecks.Require(
            Directory.Exists(path), $"-from: there is no directory {path}",
            "Name the directory of a backup on this machine, or s3://BUCKET/PREFIX");
        FlagChecks.Require(Cluster is null, "-cluster applies only to a bucket");
        return this with { From = path, OldLogger = LoggerOf(path) };
    }

    /// <summary>A plan whose nodes serve the history, and whose Loggers continue the backup in a bucket.</summary>
    public ClusterPlan Complete(ClusterPlan plan)
    {
        FlagChecks.Require(
            !plan.IsSharded, "-from restores one group",
            "Restore each group of a sharded store with Client restore -group, and run Client shards rebind");
        if (IsDirectory)
            return HeirIn(plan) is null ? plan : WithHistory(plan);
        BucketAddress source = BucketAddress.Parse(From);
        if (!plan.Loggers.Any())
            return plan;
        List<string> flags = [.. plan.Flags];
        if (FlagList.ValueOf(flags, "bucket") is not { } own)
            flags.Add($"-bucket={From}");
        else if (BucketAddress.Parse(own) != source)
            throw ChorusException.Usage("-bucket differs from -from, where the history is", "Leave -bucket out");
        return WithHistory(plan with { Flags = flags });
    }

    /// <summary>For a plan without keys, whose first node would refuse the data of an encrypted cluster.</summary>
    public void RefuseEncrypted()
    {
        string marks = IsDirectory ? string.Join(" and ", KeyringMarker.FindTraces(From)) : "";
        FlagChecks.Require(
            marks.Length == 0,
            $"-from: {From} is of an encrypted cluster, and without a keyring every caller could read all of it",
            $"Add -keyring FOLDER, or with ssh leave -insecure out. To go without encryption, delete {marks}");
    }

    /// <summary>The arguments of <c>Client</c>, without the node's name and addresses, and the folders.</summary>
    public List<string> Arguments(ClusterPlan plan)
    {
        List<string> arguments = ["restore", From];
        if (Cluster is not null)
            arguments.Add($"-cluster={Cluster}");
        if (To is not null)
            arguments.Add($"-to={To}");
        if (AllowsMissing)
            arguments.Add("-allow-missing");
        if (HeirIn(plan) is { } heir)
            arguments.AddRange(heir.Name == OldLogger ? ["-inherit"] : ["-inherit", $"-logger={heir.Name}"]);
        if (IsDirectory)
            return arguments;
        if (plan.Loggers.Any())
            arguments.Add("-inherit");
        if (FlagList.IsOn(plan.Flags, "bucket-insecure"))
            arguments.Add("-bucket-insecure");
        foreach (string name in SharedValues.Where(name => FlagList.Has(plan.Flags, name)))
            arguments.Add($"-{name}={FlagList.ValueOf(plan.Flags, name)}");
        return arguments;
    }

    /// <summary>Restores the first node. Returns the plan with the flags that its data needs.</summary>
    /// <param name="context">The command.</param>
    /// <param name="target">Where the cluster is installed.</param>
    /// <param name="plan">The cluster.</param>
    /// <param name="formerId">The id of the cluster that this folder has had; empty if that is unknown.</param>
    public async Task<ClusterPlan> RunAsync(
        LaunchContext context, ClusterTarget target, ClusterPlan plan, string formerId)
    {
        bool NamesFormer(ProgramResult result) => result.Output.Contains(formerId, StringComparison.Ordinal);
        context.Report($"restoring {target.NameOf(plan.Nodes.First())} from {From}");
        ProgramResult result = await target.RestoreAsync(plan, this).ConfigureAwait(false);
        // A bucket with several clusters lists them. One that has only another cluster may be restored all the same.
        // If the former cluster has an heir, this may be an old copy of the folder, and only the operator can tell.
        if (!result.IsOk && !IsDirectory && Cluster is null && formerId.Length > 0 && NamesFormer(result)
            && !result.Output.Contains($"heir of {formerId}", StringComparison.Ordinal))
        {
            context.Warn($"{From} has several clusters. Restoring {formerId}, which this folder has last had; if that "
                + "was itself replaced since, name its successor with -cluster");
            result = await target.RestoreAsync(plan, this with { Cluster = formerId }).ConfigureAwait(false);
        }
        Report(result, context);
        if (!NamesFormer(result))
            context.Warn($"this is not the state of {formerId}, the cluster that {context.Folder.Path} has last had");
        return plan.Program == ClusterPlan.DiskStorage && target is MachineTarget machines
            ? await WithSlotsAsync(machines, plan).ConfigureAwait(false)
            : plan;
    }

    /// <summary>Passes on what the restore has said, without its progress and its advice on what to start.</summary>
    /// <exception cref="ChorusException">It has failed.</exception>
    public static void Report(ProgramResult result, LaunchContext context)
    {
        const string Warning = "warning: ";
        if (!result.IsOk)
        {
            throw ChorusException.Failed(
                "restore_failed", $"the restore has failed: {ProgramResult.LastLines(result.Output).TrimEnd('.')}",
                "Nothing was started");
        }
        foreach (string line in result.Output.Split('\n').Select(ProgramResult.LastLines))
        {
            if (line.StartsWith(Warning, StringComparison.Ordinal))
                context.Warn(line[Warning.Length..].Replace(LoggerRestore.InheritAdvice, HeirAdvice));
            else if (line.StartsWith("state of ", StringComparison.Ordinal) || line.Contains(", digest ")
                || line.StartsWith("time of the state", StringComparison.Ordinal))
                context.Report(line);
        }
    }

    private static string? LoggerOf(string path)
    {
        // The backup of a sharded store has no identity, and the restore says what is wrong with any other folder.
        if (!NodeDirectory.Exists(path))
            return null;
        LogFolder folder = LogFolder.Open(path);
        return LoggerRestore.IsOfLogger(folder) ? folder.Identity!.NodeId : null;
    }

    private static ClusterPlan WithHistory(ClusterPlan plan) =>
        plan.Program == ClusterPlan.Kvstore && !FlagList.Has(plan.Flags, "history")
            ? plan with { Flags = [.. plan.Flags, "-history"] }
            : plan;

    private static async Task<ClusterPlan> WithSlotsAsync(MachineTarget target, ClusterPlan plan)
    {
        string[] stateBase = await target.CallAsync(plan, plan.Nodes.First(), "say_base").ConfigureAwait(false);
        if (stateBase is not [var text] || !SlotGeometry.TryParse(text, out SlotGeometry stored))
            return plan;
        List<string> flags = [.. plan.Flags];
        if (stored.Slots != SlotGeometry.Default.Slots && !FlagList.Has(flags, "slots"))
            flags.Add($"-slots={stored.Slots}");
        if (stored.SlotBytes != SlotGeometry.Default.SlotBytes && !FlagList.Has(flags, "slotsize"))
            flags.Add($"-slotsize={stored.SlotBytes}");
        plan = plan with { Flags = flags };
        await target.PublishAsync(plan).ConfigureAwait(false);
        return plan;
    }
}
