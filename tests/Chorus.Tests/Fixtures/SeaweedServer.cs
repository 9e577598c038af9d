using System.Diagnostics;
using System.Text.Json.Nodes;

namespace Chorus.Tests.Fixtures;

/// <summary>
/// A SeaweedFS on loopback, which scripts/test installs. The system test compiles this file, too.
/// </summary>
/// <param name="root">The root of the tree.</param>
/// <param name="folder">For its data.</param>
/// <param name="ports">Eight free ports.</param>
internal sealed class SeaweedServer(string root, string folder, int[] ports) : IDisposable
{
    public const string BucketName = "chorus";

    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false })
    {
        Timeout = TimeSpan.FromSeconds(5),
    };
    private Process? _process;

    /// <summary>What a program needs to reach it, and nothing else.</summary>
    public static Dictionary<string, string> Variables { get; } = new()
    {
        ["AWS_ACCESS_KEY_ID"] = "chorus-key",
        ["AWS_SECRET_ACCESS_KEY"] = "chorus-secret",
        ["AWS_SESSION_TOKEN"] = "",
        ["AWS_REGION"] = "us-east-1",
        ["AWS_EC2_METADATA_DISABLED"] = "true",
    };

    public string Endpoint => $"http://127.0.0.1:{ports[3]}";

    public int Id => _process!.Id;

    /// <summary>Starts it, with the data that it had before.</summary>
    public void Start()
    {
        Directory.CreateDirectory(folder);
        string[] arguments =
        [
            $"-logdir={folder}", "server", $"-dir={folder}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
            "-master.telemetry=false", "-s3", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=256", "-volume.max=100",
            "-volume.minFreeSpace=0", $"-filer.localSocket={folder}/filer", $"-s3.localSocket={folder}/s3",
            .. ((string[])["master", "volume", "filer", "s3"]).SelectMany(
                (part, i) => (string[])[$"-{part}.port={ports[i]}", $"-{part}.port.grpc={ports[i + 4]}"]),
        ];
        var start = new ProcessStartInfo(Path.Combine(root, "artifacts", "seaweedfs", "bin", "weed"), arguments)
        {
            WorkingDirectory = folder,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach ((string name, string value) in Variables)
            start.Environment[name] = value;
        _process = Process.Start(start)!;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    /// <summary>Creates the bucket; false until the server can store objects.</summary>
    public async Task<bool> TryPrepareAsync()
    {
        try
        {
            using var content = new ByteArrayContent(new byte[10_000]);
            using HttpResponseMessage stored =
                await _http.PutAsync($"http://127.0.0.1:{ports[2]}/buckets/{BucketName}/ready", content);
            using HttpResponseMessage status = await _http.GetAsync($"{Endpoint}/status");
            return stored.IsSuccessStatusCode && status.IsSuccessStatusCode;
        }
        catch (Exception error) when (error is HttpRequestException or TaskCanceledException)
        {
            return false;
        }
    }

    /// <summary>The names of the objects in a folder of the bucket.</summary>
    public async Task<string[]> ListAsync(string folder)
    {
        using var request = new HttpRequestMessage(
            HttpMethod.Get, $"http://127.0.0.1:{ports[2]}/buckets/{BucketName}/{folder}/?limit=100000");
        request.Headers.Accept.Add(new("application/json"));
        using HttpResponseMessage response = (await _http.SendAsync(request)).EnsureSuccessStatusCode();
        JsonArray entries = JsonNode.Parse(await response.Content.ReadAsStringAsync())!["Entries"]?.AsArray() ?? [];
        return [.. entries.Select(entry => Path.GetFileName((string)entry!["FullPath"]!))];
    }

    /// <summary>SIGKILL.</summary>
    public void Kill()
    {
        _process?.Kill();
        _process?.WaitForExit();
        _process?.Dispose();
        _process = null;
    }

    public void Dispose()
    {
        Kill();
        _http.Dispose();
    }
}
