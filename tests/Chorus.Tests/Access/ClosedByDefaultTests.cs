using System.Net;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Access;

/// <summary>A keyring closes all ports of a server, and a restart does not open them by accident.</summary>
[Trait("Needs", "libzmq")]
public sealed class ClosedByDefaultTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly int[] _ports = FreePorts.Take(6);
    private readonly HttpClient _http = new();
    private readonly KeyFolder _keys;

    public ClosedByDefaultTests()
    {
        _keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        _keys.Make("a", KeyRole.Member);
    }

    private string Marker => Path.Combine(_folder.Path, "a", KeyringMarker.Name);

    private string[] Keyring => ["-keyring", _keys.Path];

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData("Kvstore")]
    [InlineData("Logger")]
    public void A_keyring_implies_tokens_and_cannot_be_forgotten(string program)
    {
        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, Keyring));
        Assert.Equal(ExitCodes.Ok, Check(program, Keyring));

        AssertRefused(program, [], $"delete {Marker}");
        AssertRefused(program, ["-insecure"], "was last used with a keyring");
        File.Delete(Marker);
        Assert.Equal(ExitCodes.Ok, Check(program, []));
    }

    [Theory]
    [InlineData("Kvstore", KeyringMarker.Name)]
    [InlineData("Logger", RecordedServerKeys.Name)]
    public void An_upgrade_does_not_lock_out_callers_without_tokens(string program, string fileOfRelease)
    {
        string folder = Path.GetDirectoryName(Marker)!;
        Common.Log.NodeDirectory.Open(folder, "a", isObserver: program == "Logger").Dispose();
        File.WriteAllText(Path.Combine(folder, fileOfRelease), "");

        AssertRefused(program, Keyring, "add -auth=false");
        Assert.NotEqual(HttpStatusCode.Unauthorized, StatusOfMetrics(program, [.. Keyring, "-auth=false"]));
        Assert.Equal(ExitCodes.Usage, Check(program, Keyring));

        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, [.. Keyring, "-auth"]));
        Assert.Equal(ExitCodes.Ok, Check(program, Keyring));
    }

    private ProgramProcess Launch(string program, string[] flags)
    {
        string[] own = program == "Logger"
            ? ["-logfolder", _folder.Path, "-join", $":{_ports[4]}"]
            : ["-data", Path.Combine(_folder.Path, "a"), "-port", $":{_ports[4]}"];
        var process = new ProgramProcess(program);
        process.Launch(
        [
            "-id", "a", "-raft", $":{_ports[0]}", "-hrecov", $":{_ports[1]}", "-feed", $":{_ports[2]}",
            "-http", $":{_ports[3]}", .. own, .. flags,
        ]);
        return process;
    }

    private int Check(string program, string[] flags)
    {
        using ProgramProcess check = Launch(program, [.. flags, "-check-flags"]);
        return check.AwaitExit();
    }

    private void AssertRefused(string program, string[] flags, string text)
    {
        Assert.Equal(ExitCodes.Usage, Check(program, flags));
        using ProgramProcess server = Launch(program, flags);
        Assert.Equal(ExitCodes.Usage, server.AwaitExit());
        Waiting.Until(() => server.HasWarnedOf(text), $"the error says: {text}");
    }

    // The server is killed only when it has noted how it was started.
    private HttpStatusCode StatusOfMetrics(string program, string[] flags)
    {
        bool isOpen = flags.Contains("-auth=false");
        using ProgramProcess server = Launch(program, flags);
        Waiting.Until(() => File.Exists(Marker) && (File.ReadAllText(Marker) == "") == isOpen, "the start is noted");
        Waiting.Until(() => StatusOf("livez") == HttpStatusCode.OK, "/livez answers without a token");
        return StatusOf("metrics")!.Value;
    }

    private HttpStatusCode? StatusOf(string route)
    {
        try
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, $"http://127.0.0.1:{_ports[3]}/{route}");
            using HttpResponseMessage response = _http.Send(request);
            return response.StatusCode;
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }
}
