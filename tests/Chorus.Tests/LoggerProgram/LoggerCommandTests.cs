using System.CommandLine;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Hosting;
using Chorus.Logger;
using Chorus.Tests.Log;

namespace Chorus.Tests.LoggerProgram;

public sealed class LoggerCommandTests
{
    [Fact]
    public void The_default_pause_between_flushes_can_be_named() =>
        Assert.Null(Accept("-id", "a", "-raft", ":1", "-join", ":2", "-flushpause", "auto").Host.FlushPauseMicros);

    [Fact]
    public void Unattended_is_accepted_and_allows_no_loss()
    {
        LoggerHostOptions host = Accept("-id", "a", "-raft", ":1", "-unattended").Host;
        Assert.Equal(Accept("-id", "a", "-raft", ":1").Host with { Clusters = host.Clusters }, host);
    }

    [Fact]
    public void One_process_takes_a_list_of_clusters()
    {
        LoggerOptions options = Accept("-id", "log0,log1", "-raft", ":12003,:12004", "-join", ":13000,:13001");
        Assert.Equal(["log0", "log1"], options.Host.Clusters.Select(cluster => cluster.Id));
        LoggerCluster second = options.Host.Clusters[1];
        Assert.Equal("127.0.0.1:12004", second.PeerEndpoint.ToString());
        Assert.Equal("127.0.0.1:13001", second.JoinEndpoint.ToString());
        Assert.Equal("127.0.0.1:14004", second.TransferEndpoint.ToString());
        Assert.Equal("127.0.0.1:16004", second.FeedEndpoint.ToString());
        Assert.Equal(Path.Combine("data", "log1"), second.Folder);
        Assert.Empty(second.Upstream);
        Assert.Equal((LoggerFormat.Records, null, 0), (options.Format, options.Host.KeepBytes, options.Nice));
    }

    [Fact]
    public void Every_flag_reaches_its_option()
    {
        LoggerOptions options = Accept(
            "-id=a,b", "--raft", "h:1,:2", "-hrecov=:3,:4", "-feed=h:5,:6", "-logfolder", "x,y", "-format", "text",
            "-keep=20G", "-upstream", ",log9", "-advertise=me", "-insecure", "-nice", "3", "-cpuprofile", "c",
            "-memprofile=m", "-v", "-flushpause", "40ms");
        Assert.Equal(["h:1", "127.0.0.1:2"], options.Host.Clusters.Select(cluster => cluster.PeerEndpoint.ToString()));
        Assert.Equal([3, 4], options.Host.Clusters.Select(cluster => cluster.TransferEndpoint.Port));
        Assert.Equal([5, 6], options.Host.Clusters.Select(cluster => cluster.FeedEndpoint.Port));
        Assert.Equal(["x", "y"], options.Host.Clusters.Select(cluster => cluster.Folder));
        Assert.Equal(["", "log9"], options.Host.Clusters.Select(cluster => cluster.Upstream));
        Assert.All(options.Host.Clusters, cluster => Assert.Null(cluster.JoinEndpoint));
        Assert.Equal((LoggerFormat.Text, 20L << 30), (options.Format, options.Host.KeepBytes));
        Assert.Equal((3, 40_000), (options.Nice, options.Host.FlushPauseMicros));
        Assert.Equal(("me", "c", "m"), (options.Host.AdvertisedHost, options.CpuProfile, options.MemoryProfile));
        Assert.True(options.Insecure && options.Verbose);
    }

    [Fact]
    public void One_folder_is_the_base_of_all()
    {
        LoggerOptions options = Accept("-id", "a,b", "-raft", ":1,:2", "-logfolder", "logs");
        Assert.Equal(
            [Path.Combine("logs", "a"), Path.Combine("logs", "b")],
            options.Host.Clusters.Select(cluster => cluster.Folder));
    }

    [Theory]
    [InlineData("-raft is missing: -raft HOST:PORT,...", "-id", "a")]
    [InlineData("-id is missing: -id NAME,...", "-raft", ":1")]
    [InlineData("-raft has 2 values, -id has 1 value. Give each cluster one value", "-id", "a", "-raft", ":1,:2")]
    [InlineData("-join has 1 value, -id has 2 values", "-id", "a,b", "-raft", ":1,:2", "-join", ":3")]
    [InlineData("-http has 2 values, -id has 1 value", "-id", "a", "-raft", ":1", "-http", ":2,:3")]
    [InlineData("-http: another flag or cluster uses port 3", "-id", "a,b", "-raft", ":1,:2", "-http", ":3,:3")]
    [InlineData("-logfolder has 3 values", "-id", "a,b", "-raft", ":1,:2", "-logfolder", "x,y,z")]
    [InlineData("-id: 'a' is given for 2 clusters", "-id", "a,a", "-raft", ":1,:2")]
    [InlineData("is given for 2 clusters", "-id", "a,b", "-raft", ":1,:2", "-logfolder", "x,./x")]
    [InlineData("-id: '' is not a valid node name", "-id", "a,", "-raft", ":1,:2")]
    [InlineData("-id: '..' is not a valid node name", "-id", "a,..", "-raft", ":1,:2")]
    [InlineData("-id: '-b' is not a valid node name", "-id", "a,-b", "-raft", ":1,:2")]
    [InlineData("-raft: '' is not an endpoint", "-id", "a,b", "-raft", ":1,")]
    [InlineData("-raft: 'x' is not an endpoint", "-id", "a,b", "-raft", ":1,x")]
    [InlineData("-raft name the port 1 2 times", "-id", "a,b", "-raft", ":1,:1")]
    [InlineData("-raft and -hrecov name the port 2001 2 times", "-id", "a,b", "-raft", ":1,:2001")]
    [InlineData("port 64000 + 2000 is not a port for -hrecov", "-id", "a", "-raft", ":64000")]
    [InlineData("add -insecure", "-id", "a", "-raft", "example.org:1")]
    [InlineData("Add -advertise", "-id", "a", "-raft", "*:1", "-insecure")]
    [InlineData("-upstream: 'a' cannot follow itself", "-id", "a", "-raft", ":1", "-upstream", "a")]
    [InlineData("-format: unknown format 'xml'", "-id", "a", "-raft", ":1", "-format", "xml")]
    [InlineData("-keep: '10k' is not a size of at least 1M", "-id", "a", "-raft", ":1", "-keep", "10k")]
    [InlineData("-flushpause: '2s' is not a time from 0 to 1000ms", "-id", "a", "-raft", ":1", "-flushpause", "2s")]
    [InlineData("-nice: '20' is not a number from 0 to 19", "-id", "a", "-raft", ":1", "-nice", "20")]
    [InlineData("-v and -quiet cannot be used together", "-id", "a", "-raft", ":1", "-v", "-quiet")]
    [InlineData("unknown flag '-hjion'", "-id", "a", "-raft", ":1", "-hjion", ":1")]
    public void A_wrong_command_line_is_refused_before_anything_is_started(string expected, params string[] args)
    {
        (int code, string error, LoggerOptions? options) = Run(args);
        Assert.Equal(ExitCodes.Usage, code);
        Assert.Null(options);
        Assert.Contains(expected, error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(4000, "-hrecov")]
    [InlineData(2000, "-feed")]
    public void A_port_in_use_that_follows_from_raft_is_blamed_on_that_flag(int offset, string otherFlag)
    {
        using var folder = new TemporaryDirectory();
        int[] ports = FreePorts.Take(2);
        using var taken = new TcpListener(IPAddress.Loopback, ports[0]);
        taken.Start();
        LoggerOptions options = Accept(
            "-id", "a", "-raft", $":{ports[0] - offset}", otherFlag, $":{ports[1]}", "-logfolder", folder.Path);

        using var logger = new RunningLogger(options.Host);

        Assert.Equal(ExitCodes.Failed, logger.WaitForEnd());
        Assert.Contains($"with -raft (this is its port + {offset})", logger.View.Statuses[0].Trouble);
    }

    [Fact]
    public void Each_cluster_may_have_its_own_certificate_and_no_Kafka_port()
    {
        string[] line = ["-id", "a,b", "-raft", ":1,:2", "-kafka", ",:3", "-tls-cert", "x,y"];

        LoggerOptions options = Accept([.. line, "-tls-key", "k,l"]);

        Assert.Equal([new("x", "k", null), new("y", "l", null)], options.Certificates);
        Assert.Equal("b", Assert.Single(options.Kafka).Record);
        Assert.Contains("-tls-key has 1 value", Run([.. line, "-tls-key", "k"]).Error);
        Assert.Contains("several certificates", Run([.. line, "-tls-key", "k,l", "-http", ":4"]).Error);
    }

    private static LoggerOptions Accept(params string[] args)
    {
        (int code, string error, LoggerOptions? options) = Run(args);
        Assert.Equal((0, ""), (code, error));
        return options!;
    }

    private static (int Code, string Error, LoggerOptions? Options) Run(string[] args)
    {
        LoggerOptions? seen = null;
        var error = new StringWriter();
        var root = new RootCommand();
        LoggerCommand.AddTo(root, (options, _) =>
        {
            seen = options;
            return 0;
        });
        int code = CommandHost.Run(root, args, TextWriter.Null, error);
        return (code, error.ToString(), seen);
    }
}
