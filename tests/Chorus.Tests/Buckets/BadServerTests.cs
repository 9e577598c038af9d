using System.Net;
using System.Net.Sockets;
using System.Text;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;

namespace Chorus.Tests.Buckets;

/// <summary>Servers that misbehave, and settings that are refused before any request.</summary>
public sealed class BadServerTests
{
    private static readonly BucketCredentials Key = new(SeaweedServer.Variables.GetValueOrDefault);

    public BadServerTests() => Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");

    [Fact]
    public async Task A_body_that_stalls_ends_at_the_deadline()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var address = new BucketAddress("chorus", "") { Endpoint = new Uri($"http://{listener.LocalEndpoint}") };
        using var bucket = new S3Bucket(address, Key, default) { Patience = TimeSpan.FromSeconds(1) };
        Task<byte[]?> get = Task.Factory.StartNew(() => bucket.Get("key"), TaskCreationOptions.LongRunning);
        Task<Socket> accepted = listener.AcceptSocketAsync();

        using Socket? connection = await Task.WhenAny(accepted, get) == accepted ? await accepted : null;
        connection?.Send(Encoding.ASCII.GetBytes("HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\nthe beginning"));

        ChorusException error = await Assert.ThrowsAsync<ChorusException>(() => get.WaitAsync(Waiting.Patience));
        Assert.Equal(BucketErrors.UnreachableCode, error.Code);
    }

    [Fact]
    public async Task A_failed_handshake_names_the_variable_for_certificates()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var address = new BucketAddress("chorus", "") { Endpoint = new Uri($"https://{listener.LocalEndpoint}") };
        using var bucket = new S3Bucket(address, Key, default);
        Task<byte[]?> get = Task.Factory.StartNew(() => bucket.Get("key"), TaskCreationOptions.LongRunning);
        List<Socket> connections = [];

        while (listener.AcceptSocketAsync() is var accepted && await Task.WhenAny(accepted, get) == accepted)
        {
            connections.Add(await accepted);
            connections[^1].Send("HTTP/1.1 400 Bad Request\r\n\r\n"u8);
        }

        connections.ForEach(connection => connection.Dispose());
        Assert.Contains("AWS_CA_BUNDLE", (await Assert.ThrowsAsync<ChorusException>(() => get)).Cure);
    }

    [Fact]
    public void A_logger_that_stops_before_it_has_reached_its_bucket_says_so()
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica("a", Path.Combine(folder.Path, "a"));
        var absent = new BucketAddress("chorus", "") { Endpoint = new Uri($"http://{FreePorts.Endpoints(1)[0]}") };
        var heard = new Heard();
        using var logger = new RunningLogger(new LoggerHostOptions
        {
            Clusters = [RunningLogger.Cluster("log0", Path.Combine(folder.Path, "log0"), replica.Join)],
            RemoteCopy = source => new BucketCopy(
                source, new(absent, Key, new()), BucketErrors.Unreachable("s3://chorus/", "it is down"), heard),
        });
        logger.WaitFor("log0", 1);

        logger.Stop();

        Assert.Contains(heard.Warnings, line => line.Contains("uploaded only up to index 0", StringComparison.Ordinal));
    }

    [Fact]
    public void A_server_that_changes_objects_fails_the_probe() => Assert.Equal(
        "s3://bad/ does not keep what is written to it: a test object came back changed",
        Assert.Throws<ChorusException>(() => BucketProbe.Run(new ChangingBucket(), needsDelete: false)).Message);

    [Theory]
    [InlineData("is not of the form", "-bucket", "s3://key:top-secret@acme/chorus")]
    [InlineData("is not of the form", "-bucket", "acme/chorus")]
    [InlineData("is not the URL", "-bucket", "s3://acme", "-bucket-endpoint", "https://key:top-secret@host.invalid")]
    [InlineData("would not be encrypted", "-bucket", "s3://acme", "-bucket-endpoint", "http://host.invalid")]
    [InlineData("-bucket-sse must be", "-bucket", "s3://acme", "-bucket-sse", "aws:kms:dsse:")]
    [InlineData("-bucket-keep requires -bucket", "-bucket-keep", "30d")]
    [InlineData("Write it with a unit", "-bucket", "s3://acme", "-bucket-keep", "30")]
    [InlineData("requires -bucket-keep", "-bucket", "s3://acme", "-bucket-history", "30d")]
    public void Flags_that_cannot_work_are_refused_without_showing_a_key(string expected, params string[] flags)
    {
        ToolRun run = ToolRun.Of(["-id", "log0", "-raft", ":12003", .. flags]);

        Assert.Equal(ExitCodes.Usage, run.Code);
        Assert.Contains(expected, run.Error);
        Assert.DoesNotContain("top-secret", run.Error);
    }

    [Theory]
    [InlineData("AES256", "AES256", null)]
    [InlineData("aws:kms", "aws:kms", null)]
    [InlineData("aws:kms:arn:aws:kms:eu-west-1:1:key/k", "aws:kms", "arn:aws:kms:eu-west-1:1:key/k")]
    [InlineData("aws:kms:dsse", "aws:kms:dsse", null)]
    [InlineData("aws:kms:dsse:alias/shop", "aws:kms:dsse", "alias/shop")]
    public void Each_kind_of_encryption_has_its_own_header(string flag, string method, string? key) =>
        Assert.Equal(new ServerEncryption(method, key), ServerEncryption.Parse(flag));

    [Fact]
    public void The_key_may_come_from_a_file()
    {
        using var folder = new TemporaryDirectory();
        string file = Path.Combine(folder.Path, "credentials");
        string? Variable(string name) => name == "AWS_SHARED_CREDENTIALS_FILE" ? file : null;
        Assert.Contains(
            "there is no key", Assert.Throws<ChorusException>(() => new BucketCredentials(Variable)).Message);

        File.WriteAllText(file, "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n");

        Assert.Equal("secret", new BucketCredentials(Variable).GetCredentials().SecretKey);

        File.WriteAllText(file, "[default]\naws_access_key_id = \u201cid\u201d\naws_secret_access_key = secret\n");

        Assert.Contains("ASCII", Assert.Throws<ChorusException>(() => new BucketCredentials(Variable)).Message);
    }

    [Theory]
    [InlineData("[default] # mine\r\naws_access_key_id = \"id\"\r\naws_secret_access_key = 'se#cret' ; old\r\n")]
    [InlineData("\ufeff[profile default]\n  AWS_ACCESS_KEY_ID=id  # new\n  aws_secret_access_key: se#cret")]
    [InlineData("[default]\naws_access_key_id=id\ns3 =\n  aws_access_key_id = no\naws_secret_access_key=se#cret")]
    public void A_credentials_file_is_read_as_people_save_it(string text)
    {
        using var folder = new TemporaryDirectory();
        string file = Path.Combine(folder.Path, "credentials");
        BucketCredentials Read() => new(name => name == AwsSettings.CredentialsVariable ? file : null);
        File.WriteAllText(file, text);

        Assert.Equal(("id", "se#cret"), (Read().GetCredentials().AccessKey, Read().GetCredentials().SecretKey));

        File.AppendAllText(file, "\ntop secret");
        string error = Assert.Throws<ChorusException>(Read).Message;
        Assert.Contains($"of {file} is neither", error);
        Assert.DoesNotContain("top secret", error);

        var ofVariables = new BucketCredentials(
            name => name == AwsSettings.CredentialsVariable ? file : SeaweedServer.Variables.GetValueOrDefault(name));
        Assert.Equal(Key.GetCredentials().SecretKey, ofVariables.GetCredentials().SecretKey);

        File.WriteAllText(file, text + "\n[unclosed\naws_access_key_id = other\n[unused]\nnonsense");
        Assert.Equal("id", Read().GetCredentials().AccessKey);
    }

    [Theory]
    [InlineData(20, 0ul)]
    [InlineData(21, 1ul)]
    public void An_upload_that_lags_by_ten_seconds_and_two_intervals_is_reported(int seconds, ulong impaired)
    {
        var following = new Following();

        new UploadStatus { Options = new(), NowMicros = 0, LagMicros = seconds * 1_000_000L }.AddTo(following);

        Assert.Equal(impaired, following.Counters["chorus_bucket_impaired"]);
        Assert.Equal(impaired == 1, following.Notice.Contains("21 s behind"));
    }

    [Fact]
    public void A_message_file_that_keeps_a_base_from_being_written_is_named()
    {
        var following = new Following();
        var needed = new BaseStatus(null, IsNeeded: true, DueSinceMicros: 0) { LostFile = "lost.messages" };

        new UploadStatus { Options = new(), NowMicros = 0, LagMicros = 61_000_000, Base = needed }.AddTo(following);

        Assert.Contains("message file lost.messages", following.Notice);
    }

    [Theory]
    [InlineData(5, 6, 0ul)]
    [InlineData(11, 12, 1ul)]
    [InlineData(11, 41, 0ul)]
    public void Reads_that_keep_failing_are_reported_while_they_do(int lastSecond, int nowSecond, ulong impaired)
    {
        var following = new Following();
        ChorusException error = BucketErrors.Unreachable("s3://bad/", "it is down");
        var failure = ReadFailure.After(ReadFailure.After(null, error, 0), error, lastSecond * 1_000_000L);

        new UploadStatus { Options = new(), NowMicros = nowSecond * 1_000_000L, ReadFailure = failure }
            .AddTo(following);

        Assert.Equal(impaired, following.Counters["chorus_bucket_impaired"]);
        Assert.Equal(impaired == 1, following.Notice.Contains("cannot read old messages"));
    }

    private sealed class ChangingBucket : IBucket
    {
        private byte[] _bytes = [];

        public string Location => "s3://bad/";

        public void Put(string key, ReadOnlyMemory<byte> bytes) => _bytes = [.. "186a0\r\n"u8, .. bytes.Span];

        public byte[]? Get(string key) => _bytes;

        public long? LengthOf(string key) => _bytes.Length;

        public IEnumerable<ListedObject> List(string prefix, string? after = null) => [new(prefix, _bytes.Length)];

        public void Delete(string key) => throw BucketErrors.Unreachable(Location, "not allowed");
    }
}
