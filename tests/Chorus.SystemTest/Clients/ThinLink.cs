using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace Chorus.SystemTest;

/// <summary>
/// A mobile link before the HTTP ports of a cluster: all its connections share 1 Mbit/s in each direction, and it has
/// outages. Every other outage resets the connections, and the rest only hold up their bytes.
/// </summary>
internal sealed class ThinLink(Run run, Programs programs, IEnumerable<string> servers)
{
    private const int BytesPerSecond = 125_000;
    private const int PieceBytes = 4 << 10;

    private static readonly TimeSpan UpTime = TimeSpan.FromSeconds(12);
    private static readonly TimeSpan OutageTime = TimeSpan.FromSeconds(4);

    private readonly (string Address, string Server)[] _routes =
        [.. servers.Select(server => (programs.NewAddress(), server))];

    private readonly Direction _up = new();
    private readonly Direction _down = new();
    private volatile CancellationTokenSource _reset = new();

    /// <summary>With the name that the certificate has.</summary>
    public string Urls =>
        string.Join(',', _routes.Select(route => $"https://localhost:{IPEndPoint.Parse(route.Address).Port}"));

    public int Outages { get; private set; }

    /// <summary>Serves its ports until some work has ended.</summary>
    public async Task CarryAsync(Func<Task> work)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(run.Stop);
        Task serving = Task.WhenAll(
            [.. _routes.Select(route => ServeAsync(route.Address, route.Server, end.Token)), FailAsync(end.Token)]);
        try
        {
            await work();
        }
        finally
        {
            await end.CancelAsync();
            await serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private Task PauseAsync(TimeSpan time, CancellationToken end) =>
        run.PauseAsync((int)time.TotalMilliseconds).WaitAsync(end);

    private async Task CopyAsync(TcpClient from, TcpClient to, Direction direction, CancellationToken reset)
    {
        byte[] piece = new byte[PieceBytes];
        while (true)
        {
            int length = await from.GetStream().ReadAsync(piece, reset);
            if (length == 0)
                return;
            await PauseAsync(direction.Occupy(TimeSpan.FromSeconds((double)length / BytesPerSecond)), reset);
            await to.GetStream().WriteAsync(piece.AsMemory(0, length), reset);
        }
    }

    private async Task FailAsync(CancellationToken end)
    {
        while (true)
        {
            await PauseAsync(UpTime, end);
            Outages++;
            _up.Occupy(OutageTime);
            _down.Occupy(OutageTime);
            if (int.IsOddInteger(Outages))
                await _reset.CancelAsync();
            await PauseAsync(OutageTime, end);
            if (_reset.IsCancellationRequested)
                _reset = new CancellationTokenSource();
        }
    }

    private async Task ServeAsync(string address, string server, CancellationToken end)
    {
        using var listener = new TcpListener(IPEndPoint.Parse(address));
        listener.Start();
        while (true)
            _ = RelayAsync(await listener.AcceptTcpClientAsync(end), server);
    }

    // A failure of either side closes both.
    private async Task RelayAsync(TcpClient accepted, string server)
    {
        using TcpClient client = accepted;
        using var upstream = new TcpClient { NoDelay = true };
        client.NoDelay = true;
        CancellationToken reset = _reset.Token;
        await upstream.ConnectAsync(IPEndPoint.Parse(server), reset);
        await Task.WhenAny(CopyAsync(client, upstream, _up, reset), CopyAsync(upstream, client, _down, reset));
    }

    private sealed class Direction
    {
        private readonly Stopwatch _clock = Stopwatch.StartNew();
        private readonly Lock _lock = new();
        private TimeSpan _freeAt;

        /// <summary>Takes the next turn, and returns the time until that has ended.</summary>
        public TimeSpan Occupy(TimeSpan duration)
        {
            lock (_lock)
            {
                TimeSpan now = _clock.Elapsed;
                _freeAt = (_freeAt > now ? _freeAt : now) + duration;
                return _freeAt - now;
            }
        }
    }
}
