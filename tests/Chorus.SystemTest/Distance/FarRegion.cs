using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using Microsoft.Win32.SafeHandles;

namespace Chorus.SystemTest;

/// <summary>
/// A network namespace that has only its loopback interface. This process carries connections between that and its
/// own, so servers on both sides know each other by the same addresses.
/// </summary>
internal sealed class FarRegion(Run run, Process holder)
{
    private const int OneWayMs = 20;
    private const int BytesPerSecond = 4_000_000;
    private const int PieceBytes = 16 << 10;
    private const int PiecesUnderWayMax = 32;

    private readonly Lock _lock = new();
    private TimeSpan _busyUntil;

    /// <summary>While this holds, the link carries nothing, and closes no connection.</summary>
    public bool IsCut { get; set; }

    /// <summary>The arguments of env that run a program there.</summary>
    public string[] Enter => ["nsenter", $"--net={Namespace}"];

    private string Namespace => $"/proc/{holder.Id}/ns/net";

    public static async Task<FarRegion> CreateAsync(Run run, Programs programs) =>
        new(run, await programs.HoldNamespaceAsync());

    /// <summary>Lets the servers there reach an address here, over the slow link.</summary>
    public void Import(string address) => Forward(address, FarSocket(), NearSocket, CarrySlowlyAsync);

    /// <summary>Lets this process reach an address there, as a client in that region would.</summary>
    public void Expose(string address) =>
        Forward(address, NearSocket(), FarSocket, (from, to) => from.CopyToAsync(to, run.Stop));

    private static Socket NearSocket() => new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);

    [DllImport("libc", EntryPoint = "setns")]
    private static extern int EnterNamespace(SafeFileHandle file, int kind);

    // A socket belongs to the namespace of the thread that has created it.
    private Socket FarSocket()
    {
        using SafeFileHandle file = File.OpenHandle(Namespace);
        Socket? socket = null;
        var thread = new Thread(() => socket = EnterNamespace(file, 0) == 0 ? NearSocket() : null);
        thread.Start();
        thread.Join();
        return socket ?? throw new ViolationException("the test cannot enter its network namespace", Run.Failed);
    }

    private void Forward(string address, Socket listener, Func<Socket> open, Func<Stream, Stream, Task> carry)
    {
        listener.Bind(IPEndPoint.Parse(address));
        listener.Listen();
        _ = run.Spawn($"the link to {address}", async () =>
        {
            while (true)
                _ = RelayAsync(await listener.AcceptAsync(run.Stop));
        });

        // A failure of either side closes both.
        async Task RelayAsync(Socket accepted)
        {
            await using var client = new NetworkStream(accepted, ownsSocket: true);
            using Socket onward = open();
            accepted.NoDelay = onward.NoDelay = true;
            await onward.ConnectAsync(IPEndPoint.Parse(address), run.Stop);
            await using var server = new NetworkStream(onward);
            await Task.WhenAny(carry(client, server), carry(server, client));
        }
    }

    private async Task CarrySlowlyAsync(Stream from, Stream to)
    {
        var underWay = Channel.CreateBounded<(byte[] Bytes, TimeSpan Arrival)>(PiecesUnderWayMax);
        _ = SendAsync(from, underWay.Writer);
        await foreach ((byte[] bytes, TimeSpan arrival) in underWay.Reader.ReadAllAsync(run.Stop))
        {
            await run.PauseAsync(Math.Max(0, (int)(arrival - run.Now).TotalMilliseconds));
            while (IsCut)
                await run.PauseAsync(100);
            await to.WriteAsync(bytes, run.Stop);
        }
    }

    private async Task SendAsync(Stream from, ChannelWriter<(byte[], TimeSpan)> underWay)
    {
        byte[] piece = new byte[PieceBytes];
        try
        {
            for (int length; (length = await from.ReadAsync(piece, run.Stop)) > 0;)
                await underWay.WriteAsync((piece[..length], ArrivalOf(length)), run.Stop);
        }
        finally
        {
            underWay.Complete();
        }
    }

    private TimeSpan ArrivalOf(int bytes)
    {
        lock (_lock)
        {
            TimeSpan start = _busyUntil > run.Now ? _busyUntil : run.Now;
            _busyUntil = start + TimeSpan.FromSeconds((double)bytes / BytesPerSecond);
            return _busyUntil + TimeSpan.FromMilliseconds(OneWayMs);
        }
    }
}
