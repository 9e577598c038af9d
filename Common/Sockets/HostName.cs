using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// Where a name leads. It is looked up again and again, for machines move, and more often while it is not known or a
/// connection by it does not stand. What was known counts until there is another answer. Thread-safe.
/// </summary>
/// <param name="host">The name.</param>
/// <param name="lookUp">Looks it up; may take long.</param>
/// <param name="tryForget">Whether nobody needs it any more.</param>
/// <param name="lookAgainMs">Pause behind a look-up.</param>
/// <param name="doubtMs">The same while the name is not known, or nobody is reached by it.</param>
internal sealed class HostName(
    string host, Func<string, IPAddress[]> lookUp, Func<HostName, bool> tryForget, int lookAgainMs, int doubtMs)
{
    // A name of many machines is answered with some of them each time: an address is taken for gone only when it was
    // missing so often.
    private const int MissingMax = 3;

    private readonly Lock _gate = new();
    private readonly AutoResetEvent _doubted = new(false);
    private readonly Dictionary<IPAddress, int> _missing = [];
    private volatile IPAddress[] _addresses = [];
    private volatile string _failure = "";
    private volatile bool _isDoubted;
    private int _isUntold;

    /// <summary>The name.</summary>
    internal string Host => host;

    /// <summary>Who needs it; kept by the resolver.</summary>
    internal int Users { get; set; }

    /// <summary>What the last answer named, in the order in which they are tried; empty before there was one.</summary>
    internal IReadOnlyList<IPAddress> Addresses => _addresses;

    /// <summary>Why the last look-up failed; empty when it did not.</summary>
    internal string Failure => _failure.Length == 0 ? "" : $"the name {host} cannot be looked up: {_failure}";

    /// <summary>Begins to look it up.</summary>
    internal void Start() => new Thread(Run) { IsBackground = true, Name = $"name {host}" }.Start();

    /// <summary>Whether an address still belongs to the name.</summary>
    internal bool Has(IPAddress address)
    {
        lock (_gate)
            return _missing.ContainsKey(address);
    }

    /// <summary>Nobody can be reached by it at the moment: it is looked up more often until this was not said for a
    /// while.</summary>
    internal void Doubt()
    {
        if (_isDoubted)
            return;
        _isDoubted = true;
        _doubted.Set();
    }

    /// <summary>The sentence that it cannot be looked up, once for each time that this begins.</summary>
    internal bool TryTakeTrouble(out string sentence)
    {
        sentence = "";
        if (Volatile.Read(ref _isUntold) == 0 || Interlocked.Exchange(ref _isUntold, 0) == 0)
            return false;
        sentence = $"{Failure}. Check the host name and this machine's DNS settings; the lookup is retried";
        return true;
    }

    private void Run()
    {
        do
        {
            // Who still doubts says so again.
            _isDoubted = false;
            LookUp();
            if (_failure.Length > 0 || _doubted.WaitOne(lookAgainMs))
                Thread.Sleep(doubtMs);
        }
        while (!tryForget(this));
    }

    private void LookUp()
    {
        try
        {
            IPAddress[] found = lookUp(host);
            if (found.Length == 0)
                throw new SocketException((int)SocketError.NoData);
            Note(found);
            _failure = "";
        }
        catch (Exception error) when (error is SocketException or ArgumentException)
        {
            bool isNew = _failure.Length == 0;
            _failure = error.Message;
            if (isNew)
                Volatile.Write(ref _isUntold, 1);
        }
    }

    private void Note(IPAddress[] found)
    {
        lock (_gate)
        {
            foreach (IPAddress address in _missing.Keys.Except(found).ToArray())
            {
                if (++_missing[address] >= MissingMax)
                    _missing.Remove(address);
            }
            foreach (IPAddress address in found)
                _missing[address] = 0;
        }
        _addresses = found;
    }
}
