using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// Looks host names up, for all sockets, each name on a thread of its own: a name service that does not answer holds up
/// neither a socket, nor NetMQ's I/O thread, nor who uses another name. Thread-safe.
/// </summary>
/// <param name="lookUp">Asks the system; may take long, and throws a <see cref="SocketException"/> when it
/// fails.</param>
/// <param name="lookAgainMs">Pause behind a look-up.</param>
/// <param name="doubtMs">The same while the name is not known, or nobody is reached by it.</param>
internal sealed class NameResolver(
    Func<string, IPAddress[]> lookUp, int lookAgainMs = NameResolver.LookAgainMs, int doubtMs = NameResolver.DoubtMs)
{
    private const int LookAgainMs = 10_000;
    private const int DoubtMs = 1_000;

    private readonly Dictionary<string, HostName> _names = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>The one of the process.</summary>
    internal static NameResolver System { get; } = new(Dns.GetHostAddresses);

    /// <summary>Has a name looked up from now on, until <see cref="Leave"/> was called as often.</summary>
    internal HostName Use(string host)
    {
        lock (_names)
        {
            if (!_names.TryGetValue(host, out HostName? name))
            {
                name = new HostName(host, LookUp, TryForget, lookAgainMs, doubtMs);
                _names.Add(host, name);
                name.Start();
            }
            name.Users++;
            return name;
        }
    }

    /// <summary>A name is not needed any more.</summary>
    internal void Leave(HostName name)
    {
        lock (_names)
            name.Users--;
    }

    /// <summary>
    /// Asks once, on the calling thread. IPv4 comes first: who listens on every address, or on a name, is there.
    /// </summary>
    /// <exception cref="SocketException">The name is not known, or nobody answers who could know it.</exception>
    internal IPAddress[] LookUp(string host) =>
        [.. lookUp(host).Distinct().OrderBy(address => address.AddressFamily != AddressFamily.InterNetwork)];

    // Who comes back soon finds what is known, and a look-up that hangs is never begun twice.
    private bool TryForget(HostName name)
    {
        lock (_names)
            return name.Users == 0 && _names.Remove(name.Host);
    }
}
