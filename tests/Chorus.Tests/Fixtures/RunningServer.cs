using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;
using Chorus.Kvstore;
using Chorus.Tests.Log;

namespace Chorus.Tests.Fixtures;

/// <summary>Kvstore as its command line runs it, with HTTP, in this process.</summary>
internal sealed class RunningServer : ServerThread
{
    private readonly TemporaryDirectory _folder = new();
    private readonly string[] _args;

    public RunningServer(params string[] more)
        : this(httpHost: "", more)
    {
    }

    public RunningServer(string httpHost, IEnumerable<string> more)
    {
        int[] ports = Ports;
        ClientAddress = $"127.0.0.1:{ports[0]}";
        JoinAddress = $"127.0.0.1:{ports[4]}";
        Http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{ports[5]}/") };
        _args =
        [
            "-id", "a", "-data", _folder.Path, "-quiet", "-port", $":{ports[0]}", "-raft", $":{ports[1]}",
            "-hrecov", $":{ports[2]}", "-feed", $":{ports[3]}", "-hjoin", $":{ports[4]}",
            "-http", $"{httpHost}:{ports[5]}", .. more,
        ];
        Start();
    }

    /// <summary>Clients, peers, transfer, feed, joins and HTTP.</summary>
    public int[] Ports { get; } = FreePorts.Take(6);

    public string Folder => _folder.Path;

    public HttpClient Http { get; }

    public string ClientAddress { get; }

    public string JoinAddress { get; }

    protected override string Name => $"the Kvstore at {ClientAddress}";

    /// <summary>Starts it again after its end, with another client port.</summary>
    public void StartAt(string clientAddress)
    {
        _args[Array.IndexOf(_args, "-port") + 1] = clientAddress;
        Start();
    }

    /// <summary>What a page answers, or null while nobody listens yet.</summary>
    public async Task<(HttpStatusCode Code, string Text)?> AskAsync(string path)
    {
        try
        {
            using HttpResponseMessage answer = await Http.GetAsync(path);
            return (answer.StatusCode, await answer.Content.ReadAsStringAsync());
        }
        catch (Exception error) when (error is HttpRequestException or SocketException)
        {
            return null;
        }
    }

    public async Task<JsonNode> JsonAsync(string path) => JsonNode.Parse(await Http.GetStringAsync(path))!;

    /// <summary>Waits until a path answers with 200.</summary>
    public async Task<string> AwaitAsync(string path)
    {
        (HttpStatusCode Code, string Text)? answer = null;
        await Waiting.UntilAsync(
            async () => (answer = await AskAsync(path)) is { Code: HttpStatusCode.OK }, $"{path} answers with 200");
        return answer!.Value.Text;
    }

    public override void Dispose()
    {
        base.Dispose();
        Http.Dispose();
        _folder.Dispose();
    }

    protected override IEnumerable<string> ReadLog() =>
        Directory.GetFiles(Path.Combine(Folder, "log")).OrderBy(File.GetLastWriteTimeUtc).SelectMany(File.ReadLines);

    protected override void Run(CancellationToken stop) => Assert.Equal(
        ExitCodes.Ok,
        KvstoreCommand.Create((options, _) => KvstoreProcess.Run(FoundingAtOnce(options), stop)).Parse(_args).Invoke());

    // Its directory is new, so it need not listen for a second for a cluster that it may belong to.
    private static KvstoreOptions FoundingAtOnce(KvstoreOptions options) =>
        options with { Process = options.Process with { Host = options.Host with { QuietTime = TimeSpan.Zero } } };
}
