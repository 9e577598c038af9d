using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>
/// The home of a process's ZeroMQ sockets, with their driver and their keys. Thread-safe; the sockets made from it
/// are not. Dispose every socket first.
/// </summary>
internal sealed class ZmqContext : IDisposable
{
    private readonly ZmqLibrary _library;
    private int _isDisposed;
    private readonly Lock _guarding = new();
    private readonly LogThrottle _keyFaults = new();
    private Keyring? _keys;
    private bool _knowsKeys;

    /// <summary>The driver of its sockets.</summary>
    internal ZmqLibrary Library => _library;

    /// <summary>Hears of a wrong keyring in any context that has no <see cref="Logger"/>. Any thread.</summary>
    internal static Action<KeyFault>? UnloggedKeyFault { get; set; }

    /// <summary>Starts a context over <see cref="ZeroMq.Library"/>.</summary>
    public ZmqContext()
        : this(ZeroMq.Library)
    {
    }

    /// <summary>Starts a context with keys of its own.</summary>
    /// <param name="keys">Null: without, whatever was chosen for the process.</param>
    internal ZmqContext(Keyring? keys)
        : this(ZeroMq.Library, keys)
    {
    }

    internal ZmqContext(ZmqLibrary library, Keyring? keys)
        : this(library) => (_keys, _knowsKeys) = (keys, true);

    /// <summary>Starts a context over one of the libraries.</summary>
    internal ZmqContext(ZmqLibrary library)
    {
        _library = library;
        if (library == ZmqLibrary.Direct && !OperatingSystem.IsLinux())
        {
            throw new ZmqException(
                $"the ZeroMQ driver 'direct' runs only on Linux: remove -zmq and {ZeroMq.Variable}", Errno.Invalid);
        }
    }

    /// <summary>
    /// The keys with which its sockets connect and listen; null: without. Default: those chosen for the process.
    /// </summary>
    /// <exception cref="KeyringException">Those of the process cannot be read.</exception>
    public Keyring? Keys
    {
        get
        {
            lock (_guarding)
            {
                if (!_knowsKeys)
                    (_keys, _knowsKeys) = (Keyring.OfProcess(), true);
                return _keys;
            }
        }
    }

    /// <summary>What has been counted on the listening sockets.</summary>
    public SocketCounters Counters { get; } = new();

    internal bool IsDisposed => Volatile.Read(ref _isDisposed) != 0;

    /// <summary>Decides whose keys are admitted; null: there are no keys, or nothing listens.</summary>
    internal KeyGate? Gate { get; private set; }

    /// <summary>Hears who is refused, and what is wrong with keys.</summary>
    internal ILogger Logger { get; set; } = NullLogger.Instance;

    /// <summary>Looks up the names to which sockets connect.</summary>
    internal NameResolver Names { get; init; } = NameResolver.System;

    /// <summary>Ends the context. Calls that still wait on its sockets return with an error.</summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
            Gate?.Dispose();
    }

    /// <summary>Begins to decide on callers' keys, before the first socket listens.</summary>
    /// <exception cref="KeyringException">Nobody is trusted, or the driver cannot authenticate clients.</exception>
    internal KeyGate Guard(Keyring keys)
    {
        if (_library != ZmqLibrary.Direct)
        {
            throw OperatingSystem.IsLinux()
                ? new KeyringException(
                    "a server with CURVE keys cannot use NetMQ, which does not authenticate clients",
                    $"Remove -zmq managed and {ZeroMq.Variable}")
                : new KeyringException(
                    "a server with CURVE keys needs Linux", "Run it in the container image, or without -keyring");
        }
        Libsodium.Require();
        lock (_guarding)
            return Gate ??= new KeyGate(this, keys);
    }

    internal ISocketDriver Open(SocketType type)
    {
        if (IsDisposed)
            throw ZmqException.Last("opening a ZeroMQ socket", Errno.Terminated);
        if (_library == ZmqLibrary.Direct)
            return new DirectSocket(this, type);
        return Keys is null ? new ManagedSocket(this, type) : new RelayedSocket(this, type);
    }

    /// <summary>Reports why a connection cannot be made. Any thread.</summary>
    internal void Report(KeyFault fault)
    {
        const int Causes = 64;
        int cause = (int)((uint)string.GetHashCode(fault.Message, StringComparison.Ordinal) % Causes);
        string? sentence;
        lock (_keyFaults)
            sentence = _keyFaults.Tell(cause, Environment.TickCount64, $"{fault.Message}. {fault.Cure}");
        if (Logger is NullLogger)
            UnloggedKeyFault?.Invoke(fault);
        else if (sentence is not null)
            MessagingLog.KeyTrouble(Logger, sentence);
    }
}
