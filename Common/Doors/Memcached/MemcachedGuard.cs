using System.Net;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Doors;

/// <summary>
/// With <c>-auth</c>: authenticates one connection as memcached does, by a first <c>set</c> whose value is
/// <c>USER TOKEN</c>, and checks each later command against <see cref="Permissions"/>.
/// </summary>
internal sealed class MemcachedGuard : IDisposable
{
    private readonly MemcachedSession _session;
    private readonly TrustedTokens _tokens;
    private readonly string? _address;
    private readonly CancellationTokenSource _deadline = new(DoorConnection.Patience);
    private CancellationTokenRegistration _end;
    private TrustedToken? _token;

    public MemcachedGuard(MemcachedSession session, TrustedTokens tokens)
    {
        (_session, _tokens) = (session, tokens);
        _address = session.Connection.Peer is IPEndPoint peer ? PeerAddresses.TextOf(peer.Address, peer.Port) : null;
        // A caller without a token must not keep one of the connections.
        _end = _deadline.Token.Register(session.Connection.Abort);
    }

    /// <summary>Whether the connection has sent a valid token.</summary>
    public bool IsAuthenticated => _token is not null;

    /// <summary>The owner of that token.</summary>
    public Principal? Caller => _token?.Caller;

    /// <summary>Whether the connection has a valid token with the rights that a command needs.</summary>
    public bool Allows(string command, Words words) =>
        _token is { Revoked.IsCancellationRequested: false, Caller: { } caller }
        && Check(caller, Permissions.OfMemcached(OperationOf(command, words)), command, words) is null;

    /// <summary>Whether a command may run. If not, it has been answered, and its value skipped.</summary>
    public async ValueTask<bool> AdmitsAsync(string command, Words words)
    {
        string operation = OperationOf(command, words);
        Rights needed = Permissions.OfMemcached(operation);
        if (needed == Rights.None)
            return true;
        if ((words.IsHttp && needed == Rights.Unlisted) || _token is { Revoked.IsCancellationRequested: true })
            _session.IsOver = true;
        else if (_token is null && command == "set")
            await AuthenticateAsync(words).ConfigureAwait(false);
        else if (_token?.Caller is not { } caller)
        {
            _tokens.Log.Refused(null, _address, "a memcached command", "the connection has sent no token");
            await RefuseAsync(command, words, "unauthenticated").ConfigureAwait(false);
        }
        else if (needed == Rights.Unlisted)
            _session.Connection.Write("ERROR\r\n"u8);
        else if (Check(caller, needed, command, words) is { } denial)
        {
            _tokens.Log.Refused(caller.Description, _address, $"memcached {operation}", denial.Message);
            await RefuseAsync(command, words, MemcachedSession.OneLine(denial.Message)).ConfigureAwait(false);
        }
        else
        {
            if (needed.HasFlag(Rights.Administer))
                _tokens.Log.Administers(caller.Description, _address, $"memcached {operation}");
            return true;
        }
        return false;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _end.Dispose();
        _deadline.Dispose();
    }

    private static string OperationOf(string command, Words words) => command switch
    {
        "mg" when Enumerable.Range(0, words.Count).Skip(2).Any(place => words[place][0] == 'T') => "mg T",
        "stats" when words[1].SequenceEqual("reset"u8) => "stats reset",
        _ => command,
    };

    private static Denial? Check(Principal caller, Rights needed, string command, Words words)
    {
        Denial? denial = caller.Check(needed);
        if (denial is not null || !caller.IsLimited || (needed & (Rights.Read | Rights.Write)) == Rights.None)
            return denial;
        switch (command)
        {
            case "get" or "gets" or "gat" or "gats":
                for (int place = command is "get" or "gets" ? 1 : 2; place < words.Count && denial is null; place++)
                    denial = caller.Check(needed, Resource.Key(words[place]));
                return denial;
            case "mg" or "ms" or "md" or "ma" or "me":
                // The key may be in base64. A command with wrong flags is refused by its handler.
                var flags = MetaFlags.Read(words, command == "ms" ? 3 : 2, "");
                return flags.Objection is null ? caller.Check(needed, Resource.Key(flags.Key)) : null;
            default:
                return caller.Check(needed, Resource.Key(words[1]));
        }
    }

    // set KEY FLAGS EXPTIME BYTES [noreply]
    private async ValueTask AuthenticateAsync(Words words)
    {
        if (!words.TryNumber(4, out ulong length) || length > 2 * TokenFile.TokenCharsMax)
        {
            _tokens.Log.Refused(null, _address, "a memcached command", "the connection has sent no token");
            await RefuseAsync("set", words, "unauthenticated").ConfigureAwait(false);
            return;
        }
        bool isQuiet = words.EndsWith("noreply"u8);
        byte[] value = await _session.Connection.ReadBlockAsync((int)length).ConfigureAwait(false) ?? [];
        _token = _tokens.Find(value.AsSpan(value.AsSpan().LastIndexOf((byte)' ') + 1));
        if (_token is null)
        {
            _tokens.Log.Refused(null, _address, "memcached authentication", "the token is unknown or revoked");
            Answer("authentication failure", isQuiet);
            return;
        }
        _end.Dispose();
        _end = _token.Revoked.Register(_session.Connection.Abort);
        if (!isQuiet)
            _session.Connection.Write("STORED\r\n"u8);
    }

    private async ValueTask RefuseAsync(string command, Words words, string why)
    {
        bool hasValue = command is "set" or "add" or "replace" or "append" or "prepend" or "cas" or "ms";
        bool mayBeQuiet = command is "delete" or "incr" or "decr" or "touch" or "flush_all" or "verbosity"
            || (hasValue && command != "ms");
        Answer(why, mayBeQuiet && words.EndsWith("noreply"u8));
        if (hasValue && !_session.IsOver && words.TryNumber(command == "ms" ? 2 : 4, out ulong length)
            && length <= int.MaxValue)
            await _session.Connection.SkipAsync((long)length + 2).ConfigureAwait(false);
    }

    // A line that was not asked for would be taken for the next response.
    private void Answer(string why, bool isQuiet)
    {
        if (isQuiet)
            _session.IsOver = true;
        else
            _session.Connection.Write($"CLIENT_ERROR {why}\r\n");
    }
}
