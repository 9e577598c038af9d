using System.CommandLine;
using Chorus.Bucket;
using Chorus.Common.Hosting;

namespace Chorus.Logger.Tools;

/// <summary><c>retire</c>: says that a cluster in a bucket is gone, so that its folder may expire.</summary>
internal sealed class RetireCommand(ToolContext context)
{
    private readonly Argument<string> _bucket = new("BUCKET") { Description = "s3://BUCKET/PREFIX" };
    private readonly Argument<string> _cluster = new("ID") { Description = "the cluster, as verify shows it" };
    private readonly FlagOption<bool> _undo = Flag.Switch("undo", "keep what is left of the folder").WithoutVariable();
    private readonly EndpointFlags _endpoint = new();

    /// <summary>Builds the command.</summary>
    public Command Create()
    {
        var command = new Command(
            "retire", "Says that a cluster is lost, or was only a drill. The other Loggers of the prefix then apply "
                + "their -bucket-keep and -bucket-history to its folder, and keep no messages for it. What another "
                + "cluster inherits stays. A Logger of the cluster itself undoes this.")
        {
            _bucket, _cluster, _undo,
        };
        foreach (Option option in _endpoint.Options)
            command.Options.Add(option);
        command.SetAction(Run);
        return command.WithExamples(
            new CommandExample("Logger retire s3://acme/chorus 5d1c0e52-8f0b-4c7e-9a34-27b6e1f0c9d8", "a lost one"));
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
            Retirement.List(root).FindAll(one => one.ClusterId == id).ForEach(one => one.Revoke(root));
            context.Tell($"cluster {id} is not retired");
            return ExitCodes.Ok;
        }
        Guid[] clusters = [.. ClusterEntry.List(root).Select(entry => entry.Id)];
        bool HasHeir(Guid one) => Inheritance.HeirsOf(BucketFolder.Of(root, one)).Exists(heir => heir.ClusterId == id);
        if (!clusters.Contains(id) && !clusters.Any(HasHeir))
            throw ChorusException.Failed("which_cluster", $"{address} has no cluster {id}", "See Logger verify");
        if (!clusters.Except([id, .. Retirement.Clusters(root)]).Any(one => PlannerOf(root, one).Ranges().Count > 0))
        {
            throw ChorusException.Failed(
                "refused", $"no other cluster can be restored from {address}",
                "Restore this one first, and wait until the new cluster's Logger has uploaded a base");
        }
        new Retirement(id, PlannerOf(root, id).End).Write(root);
        context.Tell($"cluster {id} is retired; its folder expires under the -bucket-keep of the other Loggers");
        return ExitCodes.Ok;
    }

    private static RestorePlanner PlannerOf(IBucket root, Guid clusterId)
    {
        var folder = BucketFolder.Of(root, clusterId);
        return new RestorePlanner(folder.Location, new FolderListing(folder));
    }
}
