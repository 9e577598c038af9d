using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using Chorus.Tests.Log;

namespace Chorus.ExampleTests;

/// <summary>The program of docs/custom-state-machines.md as three processes.</summary>
public sealed class CounterProgramTests : IDisposable
{
    private const int Nodes = 3;

    private readonly TemporaryDirectory _folder = new();
    private readonly int[] _peers = FreePorts.Take(Nodes);
    private readonly int[] _clients = FreePorts.Take(Nodes);
    private readonly int[] _web = FreePorts.Take(Nodes);
    private readonly List<Process> _running = [];
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(10) };

    public void Dispose()
    {
        foreach (Process process in _running)
        {
            process.Kill();
            process.WaitForExit();
            process.Dispose();
        }
        _http.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Three_nodes_count_on_when_one_of_them_is_killed()
    {
        for (int i = 0; i < Nodes; i++)
            Start(i);
        for (int i = 0; i < Nodes; i++)
            await WaitUntilHealthyAsync(i);
        for (int i = 0; i < Nodes; i++)
            Assert.Equal(i + 1, await CountAsync(i));
        _running[0].Kill();
        for (int i = 1; i < Nodes; i++)
            Assert.Equal(Nodes + i, await CountAsync(i));
        Assert.Equal("5", await _http.GetStringAsync($"http://127.0.0.1:{_web[2]}/visits"));
    }

    private void Start(int i)
    {
        string members = string.Join(',', _peers.Select((port, n) => $"n{n}=:{port}"));
        ProcessStartInfo start = new("dotnet")
        {
            WorkingDirectory = _folder.Path,
            RedirectStandardOutput = true,
            ArgumentList =
            {
                Path.Combine(AppContext.BaseDirectory, "Counter.dll"),
                $"--Chorus:Id=n{i}", $"--Chorus:Members={members}",
                $"--Chorus:ClientAddress=:{_clients[i]}", $"--urls=http://127.0.0.1:{_web[i]}",
            },
        };
        Process process = Process.Start(start)!;
        process.BeginOutputReadLine();
        _running.Add(process);
    }

    // Three processes start at once, perhaps on one core that others use as well.
    private async Task WaitUntilHealthyAsync(int i)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        using var moment = new PeriodicTimer(TimeSpan.FromMilliseconds(50));
        while (!await IsHealthyAsync(i))
            await moment.WaitForNextTickAsync(patience.Token);
    }

    private async Task<bool> IsHealthyAsync(int i)
    {
        try
        {
            return (await _http.GetAsync($"http://127.0.0.1:{_web[i]}/healthz")).IsSuccessStatusCode;
        }
        catch (Exception error) when (error is HttpRequestException or SocketException or TaskCanceledException)
        {
            return false;
        }
    }

    private async Task<long> CountAsync(int i)
    {
        HttpResponseMessage answer = await _http.PostAsync($"http://127.0.0.1:{_web[i]}/visits", null);
        return long.Parse(
            await answer.EnsureSuccessStatusCode().Content.ReadAsStringAsync(), CultureInfo.InvariantCulture);
    }
}
