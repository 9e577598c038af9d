using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>
/// The home of a process's ZeroMQ sockets and of the I/O thread that moves their bytes. Thread-safe; the
/// sockets made from it are not. Dispose every socket first.
/// </summary>
internal sealed class ZmqContext : IDisposable
{
    private const int IoThreadsOption = 1;
    private const int MaxSocketsOption = 2;
    private const int SocketsMax = 4096;

    private readonly ZmqLibrary _library;
    private nint _handle;
    private int _openSockets;
    private int _isDisposed;
    private readonly Lock _guarding = new();
    private readonly LogThrottle _keyFaults = new();
    private Keyring? _keys;
    private bool _knowsKeys;

    /// <summary>Whether its sockets are those of libzmq.</summary>
    internal bool IsNative => _library == ZmqLibrary.Native;

    /// <summary>The driver of its sockets.</summary>
    internal ZmqLibrary Library => _library;

    /// <summary>Hears of a wrong keyring in any context that has no <see cref="Logger"/>. Any thread.</summary>
    internal static Action<KeyFault>? UnloggedKeyFault { get; set; }

    /// <summary>Starts a context over <see cref="ZeroMq.Library"/>.</summary>
    /// <param name="ioThreads">
    /// Threads that move bytes; one carries about a gigabyte a second. NetMQ has one for the whole process.
    /// </param>
    /// <exception cref="LibzmqMissingException">libzmq was chosen, and is not installed.</exception>
    public ZmqContext(int ioThreads = 1)
        : this(Keyring.IsChosen ? ZeroMq.LibraryWithKeys : ZeroMq.Library, ioThreads)
    {
    }

    /// <summary>Starts a context with keys of its own.</summary>
    /// <param name="keys">Null: without, whatever was chosen for the process.</param>
    internal ZmqContext(Keyring? keys)
        : this(LibraryFor(keys), keys)
    {
    }

    internal ZmqContext(ZmqLibrary library, Keyring? keys, int ioThreads = 1)
        : this(library, ioThreads) => (_keys, _knowsKeys) = (keys, true);

    /// <summary>Starts a context over one of the libraries.</summary>
    internal ZmqContext(ZmqLibrary library, int ioThreads = 1)
    {
        _library = library;
        if (library == ZmqLibrary.Direct && !OperatingSystem.IsLinux())
        {
            throw new ZmqException(
                $"the ZeroMQ driver 'direct' runs only on Linux: remove -zmq and {ZeroMq.Variable}", Errno.Invalid);
        }
        if (library != ZmqLibrary.Native)
            return;
        LibzmqResolver.EnsureLoaded();
        LibcAllocator.KeepLargeBlocks();
        _handle = Libzmq.ContextNew();
        if (_handle == 0)
            throw ZmqException.Last("starting ZeroMQ");
        _ = Libzmq.ContextSet(_handle, IoThreadsOption, ioThreads);
        _ = Libzmq.ContextSet(_handle, MaxSocketsOption, SocketsMax);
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

    /// <summary>Knows whose key a connection has; null: there are no keys, or nothing listens.</summary>
    internal ZapHandler? Gate { get; private set; }

    /// <summary>Hears who is refused, and what is wrong with keys.</summary>
    internal ILogger Logger { get; set; } = NullLogger.Instance;

    /// <summary>Looks up the names to which sockets connect.</summary>
    internal NameResolver Names { get; init; } = NameResolver.System;

    /// <summary>Whether one I/O thread of libzmq serves only the connections between replicas.</summary>
    internal bool HasPeerThread { get; private init; }

    /// <summary>Starts the context of a replica.</summary>
    /// <remarks>
    /// libzmq computes the handshakes of CURVE on the thread that also moves the messages. When thousands of clients
    /// connect at once, that takes longer than an election timeout. If heartbeats waited behind those handshakes, the
    /// followers would elect another leader, and all the clients would then connect to that one. So the connections
    /// between replicas have a thread of their own.
    /// </remarks>
    internal static ZmqContext OfReplica(Keyring? keys)
    {
        ZmqLibrary library = LibraryFor(keys);
        return new ZmqContext(library, keys, ioThreads: 2) { HasPeerThread = library == ZmqLibrary.Native };
    }

    /// <summary>
    /// Ends the context. Calls that still wait on its sockets return with an error. Sockets that were not
    /// disposed are left to the end of the process, because waiting for them could wait for ever.
    /// </summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0 || _handle == 0)
            return;
        Gate?.Dispose();
        nint handle = Interlocked.Exchange(ref _handle, 0);
        _ = Libzmq.ContextShutdown(handle);
        if (Volatile.Read(ref _openSockets) == 0)
            _ = Libzmq.ContextTerminate(handle);
    }

    /// <summary>Has somebody ask for keys before the first socket listens.</summary>
    /// <exception cref="KeyringException">Nobody is trusted, or this libzmq knows no keys.</exception>
    internal void Guard(Keyring keys)
    {
        if (OperatingSystem.IsWindows())
        {
            throw new LibzmqMissingException(
                "a server with CURVE keys is not supported on Windows", "run it on Linux, or without -keyring");
        }
        if (_library != ZmqLibrary.Native)
            throw new LibzmqMissingException(
                "a server with CURVE keys needs libzmq, because NetMQ cannot authenticate clients");
        if (Libzmq.Has("curve") == 0)
        {
            throw new KeyringException(
                "this libzmq was built without CURVE, so it cannot use a keyring",
                    "Install your distribution's libzmq package");
        }
        lock (_guarding)
            Gate ??= new ZapHandler(this, keys, () => Logger);
    }

    internal ISocketDriver Open(SocketType type)
    {
        if (IsDisposed)
            throw ZmqException.Last("opening a ZeroMQ socket", Errno.Terminated);
        ISocketDriver socket = _library switch
        {
            ZmqLibrary.Direct => new DirectSocket(this, type),
            ZmqLibrary.Managed when Keys is not null => new RelayedSocket(this, type),
            ZmqLibrary.Managed => new ManagedSocket(this, type),
            _ => new NativeSocket(_handle, type),
        };
        Interlocked.Increment(ref _openSockets);
        return socket;
    }

    internal void SocketClosed() => Interlocked.Decrement(ref _openSockets);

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

    private static ZmqLibrary LibraryFor(Keyring? keys) => keys is null ? ZeroMq.Library : ZeroMq.LibraryWithKeys;
}
