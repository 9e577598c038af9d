using System.Net.Sockets;
using System.Text;

namespace Chorus.Common.Hosting;

/// <summary>
/// Tells systemd, where that has started the process (<c>Type=notify</c>), that the server takes requests, and that it
/// is about to end. Elsewhere nothing happens.
/// </summary>
internal sealed class ServiceManager : IDisposable
{
    private readonly string? _address;
    private readonly CancellationTokenRegistration _stopping;
    private string? _awaited;

    /// <param name="stop">Cancelled when the server is asked to end.</param>
    /// <param name="address">Where systemd listens; null: it did not start the process.</param>
    public ServiceManager(CancellationToken stop, string? address) =>
        (_address, _stopping) = (address, stop.Register(() => Tell("STOPPING=1")));

    /// <summary>Listens to the environment of the process.</summary>
    public ServiceManager(CancellationToken stop)
        : this(stop, Environment.GetEnvironmentVariable("NOTIFY_SOCKET"))
    {
    }

    /// <summary>The server takes requests.</summary>
    public void Ready()
    {
        Tell("READY=1");
        if (_awaited is not null)
            Tell("STATUS=");
    }

    /// <summary>Counts as started: the operator may act on the cause only after this start has returned.</summary>
    /// <param name="what">What the server waits for; it may be repeated often.</param>
    public void WaitsFor(string what)
    {
        if (what != _awaited)
            Tell($"READY=1\nSTATUS=waiting for {_awaited = what}");
    }

    public void Dispose() => _stopping.Dispose();

    private void Tell(string state)
    {
        if (string.IsNullOrEmpty(_address))
            return;
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            // An @ stands for the zero byte of names that are in no file system.
            string path = _address[0] == '@' ? '\0' + _address[1..] : _address;
            socket.SendTo(Encoding.UTF8.GetBytes(state), new UnixDomainSocketEndPoint(path));
        }
        catch (SocketException)
        {
            // Whoever waits for it gives up after a time that it has chosen; the server serves all the same.
        }
    }
}
