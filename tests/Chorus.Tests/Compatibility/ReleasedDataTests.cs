using System.Text.Json;
using Chorus.Bucket;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.LoggerProgram;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Compatibility;

/// <summary>
/// Folders and buckets that released programs have written open whole. The digests are those that the same programs
/// printed.
/// </summary>
public sealed class ReleasedDataTests : IDisposable
{
    private const string Shop = "s3://chorus/shop";

    // The cluster of 0.11.0. Each of its messages is its own offset, padded with spaces.
    private const string Digest = "3cc1ed323a540f20";
    private const int Published = 120;
    private const int Kept = 83;

    private readonly ReleasedFolders _folders = new();
    private readonly ProgramRun _program = new();
    private readonly HostEndpoint[] _ports = FreePorts.Endpoints(5);

    public ReleasedDataTests()
    {
        foreach ((string name, string value) in SeaweedServer.Variables)
            _program.Set(name, value);
    }

    private string[] PortFlags =>
        ["-port", $"{_ports[0]}", "-raft", $"{_ports[1]}", "-hrecov", $"{_ports[2]}", "-feed", $"{_ports[3]}"];

    public void Dispose()
    {
        _program.Dispose();
        _folders.Dispose();
    }

    [Fact]
    public void A_topic_of_version_3_at_its_size_limit_has_the_messages_that_it_had()
    {
        ReplayedState state = StateReplay.Run(_folders.PathOf("0.11-replica"), null, withUncommitted: false, default);

        Assert.Equal(Digest, $"{state.Store.Digest:x16}");
        Assert.False(state.Store.Topics.Rules.KeepsOldestExtents);
        Partition orders = state.Store.Topics.Find("orders")!.Partitions[0];
        Assert.Equal((Published - Kept, Published), ((int)orders.First, (int)orders.End));
        Assert.Null(state.Messages!.Lack);
        // This compares each file with the hash in the state.
        state.Messages.WriteTo(new PosixStorage(Folder("restored")), Guid.NewGuid());
    }

    [Theory]
    [InlineData("0.3-logger", 94, "ecb3b482d0e9b5fc")]
    [InlineData("0.11-logger", Published, Digest)]
    public void The_folder_of_a_logger_has_all_its_messages_and_can_be_restored(
        string name, int messages, string digest)
    {
        JsonElement verdict = Verify(_folders.PathOf(name)).Single();
        JsonElement restored = Restore("n0", _folders.PathOf(name));

        Assert.Equal(messages, verdict.GetProperty("messages").GetInt32());
        Assert.Equal(0, verdict.GetProperty("message_gaps").GetInt32());
        Assert.Equal(digest, restored.GetProperty("digest").GetString());
    }

    [Fact]
    public async Task A_cluster_that_inherits_the_folder_of_a_logger_serves_the_trimmed_messages()
    {
        Restore("new/n0", [_folders.PathOf("0.11-logger"), "-inherit", .. PortFlags]);

        using var replica = new RunningReplica("n0", Folder("new/n0"), endpoints: _ports);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("new/log0"), replica.Join));

        await ExpectAllMessagesAsync(replica, logger);
    }

    [Fact]
    public async Task A_cluster_that_inherits_a_bucket_serves_the_trimmed_messages()
    {
        await using var server = new FolderS3(_folders.PathOf("0.11-bucket"));
        Verify(Shop, "-deep", "-bucket-endpoint", server.Endpoint);
        JsonElement restored = Restore("n0", [Shop, "-bucket-endpoint", server.Endpoint, "-inherit", .. PortFlags]);
        Assert.Equal(Digest, restored.GetProperty("digest").GetString());
        var bucket = new BucketSettings(
            BucketAddress.Parse(Shop) with { Endpoint = new Uri(server.Endpoint) },
            new BucketCredentials(SeaweedServer.Variables.GetValueOrDefault), new UploadOptions());

        using var replica = new RunningReplica("n0", Folder("n0"), endpoints: _ports);
        using var logger = new RunningLogger(new LoggerHostOptions
        {
            Clusters = [RunningLogger.Cluster("log1", Folder("log1"), replica.Join)],
            RemoteCopy = bucket.Open([], NullLogger.Instance, default),
        });

        await ExpectAllMessagesAsync(replica, logger);
    }

    [Fact]
    public async Task Each_cluster_in_a_bucket_of_the_first_format_is_intact_and_can_be_restored()
    {
        const string Parent = "27557435-031e-2152-8bf6-ffc40a05ec05";
        const string Shards = "s3://chorus/shards";
        (string[] Source, int Messages, string Digest)[] points =
        [
            ([Shop, "-cluster", Parent, "-to", "208"], 93, "6d103166b5034b8a"),
            ([Shop, "-cluster", Parent], 168, "981f4fcaf292b00e"),
            ([Shop, "-cluster", "f329856d-3971-600c-21fe-38c40a05ec05"], 169, "937254935b795867"),
            ([Shards, "-group", "a"], 0, "87a6cdaf63fa4945"),
            ([Shards, "-group", "b"], 0, "5a2136458418bbee"),
        ];
        await using var server = new FolderS3(_folders.PathOf("0.5-bucket"));

        Assert.Equal(4, Verify(Shop, Shards, "-deep", "-bucket-endpoint", server.Endpoint).Length);
        foreach ((string[] source, int messages, string digest) in points)
        {
            JsonElement restored = Restore(digest, [.. source, "-bucket-endpoint", server.Endpoint]);
            Assert.Equal(digest, restored.GetProperty("digest").GetString());
            Assert.Equal(messages, restored.GetProperty("messages").GetInt32());
        }
    }

    private static JsonElement[] Verify(params string[] arguments)
    {
        ToolRun run = ToolRun.Of(
            SeaweedServer.Variables.GetValueOrDefault, isTerminal: false, ["verify", .. arguments, "-o", "json"]);
        Assert.True(run.Code == ExitCodes.Ok, run.Output + run.Error);
        return [.. run.Json.EnumerateArray()];
    }

    private static async Task ExpectAllMessagesAsync(RunningReplica replica, RunningLogger logger)
    {
        Waiting.Until(
            () => logger.View.Statuses is [{ State: "live" }]
                && logger.View.DescribeTopic("orders")?.Partitions is [{ First: 0, End: Published }],
            "the Logger has all messages");
        using var patience = new CancellationTokenSource(Waiting.Patience);
        List<string> values = await new KeyValueStore(replica.Caller).Topic("orders")
            .ReadAsync<string>(TopicPosition.At(0), new ReadOptions { StopAtEnd = true }, patience.Token)
            .Select(message => message.Value).ToListAsync();
        Assert.Equal(Enumerable.Range(0, Published).Select(offset => $"{offset}".PadLeft(100_000)), values);
    }

    private JsonElement Restore(string data, params string[] arguments)
    {
        int code = _program.Run(["restore", .. arguments, "-data", Folder(data), "-id", "n0", "-o", "json"]);
        Assert.True(code == ExitCodes.Ok, _program.Error);
        return JsonElement.Parse(_program.Out);
    }

    private string Folder(string name) => Path.Combine(_program.Folder, name);
}
