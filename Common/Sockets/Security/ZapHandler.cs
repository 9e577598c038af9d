using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// Lets those in whose keys are trusted: the handler that libzmq asks at every greeting (ZAP, rfc.zeromq.org/spec/27).
/// On a thread of its own, because nobody can connect while it does not answer. It also reads the folder of trusted
/// keys again, twice a second.
/// </summary>
internal sealed class ZapHandler : IDisposable
{
    private const string Address = "inproc://zeromq.zap.01";
    private const int LookMs = 200;
    private const int Causes = 64;
    private const int FramesOfRequest = 7;
    private const int KeyLettersShown = 8;

    private readonly ReplySocket _socket;
    private readonly TrustedKeys _trusted;
    private readonly Func<ILogger> _logger;
    private readonly Thread _thread;
    private readonly LogThrottle _told = new();
    private readonly ZmqMessage _frame = new();
    private volatile bool _isStopping;

    /// <summary>Begins to answer; before any socket listens.</summary>
    /// <param name="context">Whose sockets it guards.</param>
    /// <param name="keys">Where the folder of trusted keys is.</param>
    /// <param name="logger">Hears who is refused.</param>
    /// <exception cref="KeyringException">Nobody is trusted.</exception>
    internal ZapHandler(ZmqContext context, Keyring keys, Func<ILogger> logger)
    {
        _logger = logger;
        _trusted = new TrustedKeys(Path.Combine(keys.Folder, Keyring.TrustFolder));
        IReadOnlyList<string> troubles = _trusted.Read();
        if (_trusted.Count == 0)
        {
            throw new KeyringException(
                $"{_trusted.Folder} holds no CURVE key, so all connections would be refused",
                "Trust the nodes and clients of the cluster: Client access trust FILE -role member, observer, client "
                    + "or reader");
        }
        Tell(troubles);
        _socket = new ReplySocket(context);
        _socket.Options.ReceiveTimeoutMs = LookMs;
        if (!_socket.TryBind(Address))
        {
            _socket.Dispose();
            throw ZmqException.Last("setting up authentication");
        }
        _thread = new Thread(Run) { Name = "keys", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Rises whenever a key is no longer trusted.</summary>
    internal int Removals => _trusted.Removals;

    /// <summary>The keys in force. Any thread.</summary>
    internal GrantSet Grants => _trusted.Grants;

    /// <summary>Whose connection a frame came by; null: the key is not trusted any more. Any thread.</summary>
    internal TrustedKey? HolderOf(ZmqMessage frame) => _trusted.Find(frame.UserNumber);

    /// <summary>The owner of a public key; null unless it may connect to that port. Any thread.</summary>
    internal TrustedKey? HolderOf(string publicKey, ZapDomain door) =>
        _trusted.Find(publicKey) is { } holder && holder.Grant.Opens(door) ? holder : null;

    /// <inheritdoc/>
    public void Dispose()
    {
        _isStopping = true;
        _thread.Join();
        _socket.Dispose();
        _frame.Dispose();
    }

    private void Run()
    {
        long readAtMs = Environment.TickCount64 + TrustedFiles.ReadAgainMs;
        try
        {
            while (!_isStopping)
            {
                if (_socket.ReceiveFrame(_frame))
                    Answer();
                if (Environment.TickCount64 < readAtMs)
                    continue;
                Tell(_trusted.Read());
                readAtMs = Environment.TickCount64 + TrustedFiles.ReadAgainMs;
            }
        }
        catch (ZmqException) when (_isStopping)
        {
            // The context has ended first.
        }
    }

    private void Answer()
    {
        List<byte[]> request = [_frame.ToArray()];
        while (_frame.More && _socket.ReceiveFrame(_frame))
            request.Add(_frame.ToArray());
        bool isWhole = request.Count == FramesOfRequest;
        TrustedKey? holder = isWhole ? Judge(request) : null;
        byte[] id = request.Count > 1 ? request[1] : "1"u8.ToArray();
        string user = holder?.Number.ToString(CultureInfo.InvariantCulture) ?? "";
        _socket.SendFrame("1.0"u8, more: true);
        _socket.SendFrame(id, more: true);
        _socket.SendFrame(holder is null ? "400"u8 : "200"u8, more: true);
        _socket.SendFrame(holder is null ? "this CURVE key is not trusted here"u8 : "OK"u8, more: true);
        _socket.SendFrame(Encoding.ASCII.GetBytes(user), more: true);
        _socket.SendFrame(default);
    }

    // Version, id, domain, address, routing id, mechanism, key.
    private TrustedKey? Judge(List<byte[]> request)
    {
        string domain = Encoding.UTF8.GetString(request[2]);
        if (KeyRules.DoorOf(domain) is not { } door || !request[5].AsSpan().SequenceEqual("CURVE"u8)
            || request[6].Length != KeyFile.KeyBytes)
            return null;
        string key = NetMQCertificate.FromPublicKey(request[6]).PublicKeyZ85!;
        if (HolderOf(key, door) is { } admitted)
            return admitted;
        TrustedKey? holder = _trusted.Find(key);
        // Seen at once by somebody who looks for a key that was copied wrongly.
        string which = holder is null
            ? $"its CURVE key {key[..KeyLettersShown]}... is not in {_trusted.Folder}"
            : $"the CURVE key of {holder.Name} has the role {holder.Grant}";
        string cure = holder is null ? "Trust it with Client access trust FILE -role ROLE" : "Trust it in another role";
        if (holder is null && _trusted.WithoutRole.TryGetValue(key, out string? file))
            (which, cure) = (TrustedKeys.MissingRoleText(file), TrustedKeys.MissingRoleCure(file));
        if (_trusted.IsRevoked(key))
        {
            which = $"its CURVE key {key[..KeyLettersShown]}... is revoked in {_trusted.Folder}";
            cure = "To admit it again, run Client access trust FILE -role ROLE, and copy that whole folder to the "
                + "servers";
        }
        int cause = (int)((uint)string.GetHashCode(key, StringComparison.Ordinal) % Causes);
        if (_told.Tell(cause, Environment.TickCount64,
            $"refused {Encoding.UTF8.GetString(request[3])} at the port for {domain}: {which}. {cure}") is { } told)
            MessagingLog.KeyTrouble(_logger(), told);
        return null;
    }

    private void Tell(IReadOnlyList<string> troubles)
    {
        foreach (string trouble in troubles)
        {
            int cause = (int)((uint)string.GetHashCode(trouble, StringComparison.Ordinal) % Causes) + Causes;
            if (_told.Tell(cause, Environment.TickCount64, trouble) is { } told)
                MessagingLog.KeyTrouble(_logger(), told);
        }
    }
}
