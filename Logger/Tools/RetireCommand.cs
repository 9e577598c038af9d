using System.CommandLine;
using Chorus.Bucket;
using Chorus.Common.Hosting;

namespace Chorus.Logger.Tools;

/// <summary><c>retire</c>: says that a cluster in a bucket is gone, so that its folder may expire.</summary>
internal sealed class RetireCommand(ToolContext context)
{
    private readonly Argument<string> _bucket = new("BUCKET") { Description = "s3://BUCKET/PREFIX" };
    private readonly Argument<string> _cluster = new("ID") { Description = "the cluster, as verify shows it" };
    private readonly FlagOption<string?> _under =
        Flag.Text("under", "ID", "the cluster that lives on, whose retention applies").WithoutVariable();
    private readonly FlagOption<bool> _undo = Flag.Switch("undo", "keep what is left of the folder").WithoutVariable();
    private readonly EndpointFlags _endpoint = new();

    /// <summary>Builds the command.</summary>
    public Command Create()
    {
        var command = new Command(
            "retire", "Says that a cluster is lost, or was only a drill. The Loggers of the cluster -under then apply "
                + "their -bucket-keep and -bucket-history to its folder, and no messages are kept for it. What another "
                + "cluster inherits stays. A Logger of the cluster itself undoes this.")
        {
            _bucket, _cluster, _under, _undo,
        };
        foreach (Option option in _endpoint.Options)
            command.Options.Add(option);
        command.SetAction(Run);
        return command.WithExamples(new CommandExample(
            "Logger retire s3://acme/chorus 5d1c0e52-8f0b-4c7e-9a34-27b6e1f0c9d8 "
                + "-under 90b7a3c4-61de-4f25-8c0a-d3e95b7f1a26",
            "a lost one"));
    }

    private int Run(ParseResult parsed, CancellationToken stop)
    {
        if (!Guid.TryParse(parsed.GetRequiredValue(_cluster), out Guid id))
            throw ChorusException.Usage("ID is not the id of a cluster", "Logger verify shows the ids");
        BucketAddress address =
            _endpoint.Complete(parsed, BucketAddress.Parse(parsed.GetRequiredValue(_bucket)), context.Variable);
        using var server = new S3Bucket(address, new BucketCredentials(context.Variable), stop);
        var root = new PatientBucket(server, stop);
        if (parsed.GetValue(_undo))
        {
            Revoke(root, id);
            context.Tell($"cluster {id} is not retired");
            return ExitCodes.Ok;
        }
        // A drill or an empty cluster looks like the true successor, so only the operator can choose.
        if (!Guid.TryParse(parsed.GetValue(_under), out Guid successor))
            throw ChorusException.Usage("-under must name the cluster that lives on", "Logger verify shows the ids");
        CheckSuccessor(root, id, successor);
        Revoke(root, id);
        new Retirement(id, PlannerOf(root, id).End, successor).Write(root);
        context.Tell($"cluster {id} is retired; its folder expires under the -bucket-keep of cluster {successor}");
        return ExitCodes.Ok;
    }

    private static void Revoke(IBucket root, Guid id) =>
        Retirement.List(root).FindAll(one => one.ClusterId == id).ForEach(one => one.Revoke(root));

    private static void CheckSuccessor(IBucket root, Guid id, Guid successorId)
    {
        List<ClusterEntry> clusters = ClusterEntry.List(root);
        bool IsHeir(Guid heir, Guid parent) =>
            Inheritance.HeirsOf(root, parent).Exists(one => one.ClusterId == heir);
        // A drill without a Logger has no entry, and belongs to the group of its parent.
        ClusterEntry entry = clusters.Find(one => one.Id == id) ?? clusters.Find(one => IsHeir(id, one.Id))
            ?? throw ChorusException.Failed(
                "which_cluster", $"{root.Location} has no cluster {id}", "See Logger verify");
        if (successorId == id || clusters.Find(one => one.Id == successorId) is not { } successor
            || Retirement.Clusters(root).Contains(successorId) || PlannerOf(root, successorId).Ranges().Count == 0)
        {
            throw ChorusException.Failed(
                "refused", $"-under names no other cluster that is in use and can be restored from {root.Location}",
                "Restore this one first, and wait until the new cluster's Logger has uploaded a base");
        }
        // With the ids swapped, a restore would choose the lost cluster.
        if (NewestMicrosOf(root, id) > NewestMicrosOf(root, successorId))
        {
            throw ChorusException.Failed(
                "refused", $"{entry} has newer writes than {successor}, which should live on",
                "Check the order of the ids. If it is right, stop the first cluster, write to the second, and repeat");
        }
        // An heir may have become a group of a sharded store since.
        if (successor.Group != entry.Group && !IsHeir(successorId, id))
        {
            throw ChorusException.Failed(
                "refused", $"{successor} is of another group than {entry}", "Name a cluster of the same group");
        }
    }

    private static long NewestMicrosOf(IBucket root, Guid clusterId) =>
        PlannerOf(root, clusterId).Ranges().LastOrDefault()?.LastMicros ?? 0;

    private static RestorePlanner PlannerOf(IBucket root, Guid clusterId)
    {
        var folder = BucketFolder.Of(root, clusterId);
        return new RestorePlanner(folder.Location, new FolderListing(folder));
    }
}
