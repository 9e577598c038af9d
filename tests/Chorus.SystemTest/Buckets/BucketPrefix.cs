using System.Text.Json;
using Chorus.Common.Protocol;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

/// <summary>A prefix in the bucket of a run.</summary>
internal sealed class BucketPrefix(Run run, Programs programs, SeaweedServer server, string name)
{
    /// <summary>How <c>restore</c> and <c>verify</c> name it.</summary>
    public string[] Arguments => [$"s3://{SeaweedServer.BucketName}/{name}", "-bucket-endpoint", server.Endpoint];

    public string[] LoggerFlags => ["-bucket", .. Arguments, "-bucket-every", "200ms", "-bucket-base", "3s"];

    /// <summary>The names of the objects in one of its folders.</summary>
    public Task<string[]> ListAsync(string folder) => server.ListAsync($"{name}/{folder}");

    /// <summary>Waits until what a cluster has committed so far can be restored.</summary>
    public Task UploadedAsync(Cluster cluster, Server logger) =>
        UploadedAsync(run, programs, Arguments, cluster, logger);

    /// <summary>The same for any bucket.</summary>
    public static async Task UploadedAsync(Run run, Programs programs, string[] source, Cluster cluster, Server logger)
    {
        Status leader = await cluster.LeaderStatusAsync();
        var id = new Guid(leader.ClusterId.Span);
        await run.UntilClearAsync($"the bucket has index {leader.CommitIndex} of {cluster.Name}", async () =>
        {
            Output output = await programs.TryAsync("Logger", ["verify", .. source, "-o", "json"]);
            bool isThere = output.ExitCode == 0 && JsonDocument.Parse(output.Text).RootElement.EnumerateArray()
                .Where(folder => folder.GetProperty("cluster").GetGuid() == id)
                .SelectMany(folder => folder.GetProperty("restorable").EnumerateArray())
                .Any(range => range.GetProperty("last_index").GetUInt64() >= leader.CommitIndex);
            return isThere ? null : output.Text + output.Errors + logger.Tail();
        });
    }
}
