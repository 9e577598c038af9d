using System.CommandLine;
using System.Net;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// The tokens that a server with <c>-auth</c> accepts: the files <c>trusted/*.token</c> of its keyring, read twice a
/// second. Unlike CURVE keys, all of them may be removed. The signers of tickets, <c>trusted/*.signer</c>, are in a
/// table of their own, in which only the HTTP port looks. Thread-safe.
/// </summary>
internal sealed partial class TrustedTokens : IDisposable
{
    private readonly string _folder;
    private readonly bool _isInsecure;
    private readonly ILogger _logger;
    private readonly Timer _timer;
    private readonly Lock _reading = new();
    private readonly TrustedTable<TrustedToken> _tokens = new(
        (text, name) => TokenFile.Parse(text, name) is { } file ? new(file) : null, token => token.Hash);
    private readonly TrustedTable<TrustedSigner> _signers = new(
        (text, name) => SignerFile.Parse(text, name) is { } file ? new(file) : null, signer => signer.Name);
    private readonly Revocations _revocations;
    private List<string> _troubles = [];
    private volatile GrantSet _grants = new([]);

    /// <summary>Reads the tokens of a keyring.</summary>
    /// <param name="keyring">Its folder.</param>
    /// <param name="isInsecure">Whether other machines may send tokens without TLS.</param>
    /// <param name="logger">Gets refusals, administration, and problems with the files.</param>
    public TrustedTokens(string keyring, bool isInsecure, ILogger logger)
    {
        (_folder, _isInsecure, _logger) = (Path.Combine(keyring, Keyring.TrustFolder), isInsecure, logger);
        _revocations = new Revocations(_folder);
        Log = new AccessLog(logger, new SystemClock());
        Read();
        _timer = new Timer(_ => Read(), null, TrustedFiles.ReadAgainMs, TrustedFiles.ReadAgainMs);
    }

    /// <summary>Where the ports report refusals and administration.</summary>
    public AccessLog Log { get; }

    /// <summary>The tokens and signers in force.</summary>
    public GrantSet Grants => _grants;

    /// <summary>The flag <c>-auth</c>.</summary>
    public static FlagOption<bool> NewFlag() => Flag.Switch(
        "auth",
        "require a token from the keyring at the HTTP, memcached and Kafka ports, except for /livez and /readyz "
            + "(default: on with -keyring; -auth=false leaves them open)");

    /// <summary>Reads <c>-auth</c>.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="flag">The flag.</param>
    /// <param name="hasPorts">Whether the server opens a port for HTTP, Kafka or memcached.</param>
    /// <param name="tls">Its certificates.</param>
    /// <exception cref="ChorusException">It is set without a keyring.</exception>
    public static TokenRule RuleOf(ParseResult parsed, FlagOption<bool> flag, bool hasPorts, TlsFiles? tls)
    {
        if (parsed.GetValue(flag))
        {
            return Keyring.IsChosen ? TokenRule.Required : throw ChorusException.Usage(
                "-auth needs -keyring: it holds the tokens, and without it the ZeroMQ ports stay open",
                "Create a keyring (docs/encryption-and-access.md) and a token: Client access token NAME -role ROLE");
        }
        if (parsed.GetResult(flag) is { Implicit: false }
            || Flag.FromVariable(parsed.CommandResult, flag.Variable) is not null)
            return TokenRule.Waived;
        if (!Keyring.IsChosen || !hasPorts)
            return TokenRule.Unneeded;
        return tls?.ClientCa is null ? TokenRule.Implied : TokenRule.ImpliedBesideCertificates;
    }

    /// <summary>The tokens of a keyring; null without <c>-auth</c>.</summary>
    public static TrustedTokens? Open(Keyring? keys, bool isRequired, bool isInsecure, ILoggerFactory loggers) =>
        isRequired ? new TrustedTokens(keys!.Folder, isInsecure, loggers.CreateLogger("access")) : null;

    /// <summary>Whether a caller may send a token on this connection.</summary>
    public bool IsSafe(IPAddress? peer, bool isEncrypted) =>
        isEncrypted || _isInsecure || (peer is not null && PeerAddresses.IsLoopback(peer));

    /// <summary>Looks a token up; null if it is not trusted.</summary>
    /// <remarks>Only hashes are compared, so the time that this takes reveals nothing of a token.</remarks>
    public TrustedToken? Find(ReadOnlySpan<byte> token) => _tokens.Find(TokenFile.HashOf(token));

    /// <summary>Looks a signer of tickets up by its name; null if it is not trusted.</summary>
    public TrustedSigner? FindSigner(string name) => _signers.Find(name);

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    /// <summary>Applies what has changed in the folder, and logs new problems.</summary>
    internal void Read() => Read(isRequested: false);

    /// <summary>As <see cref="Read()"/>, but also repeats the problems that were logged before.</summary>
    internal void ReadOnRequest() => Read(isRequested: true);

    private void Read(bool isRequested)
    {
        if (!_reading.TryEnter(isRequested ? TrustedFiles.ReadAgainMs : 0))
            return;
        try
        {
            List<string> troubles = [];
            _revocations.Read(troubles);
            Update(_tokens, TokenFile.End, "has no valid hash and role, so its token is refused", troubles);
            Update(_signers, SignerFile.End, "has no valid public key and role, so its tickets are refused", troubles);
            CallerGrant[] grants = [.. _tokens.Grants, .. _signers.Grants];
            if (!grants.SequenceEqual(_grants.Grants))
                _grants = new GrantSet(grants);
            if (_tokens.IsEmpty && _signers.IsEmpty)
            {
                troubles.Add($"{_folder} holds no token, so all requests that need one are refused. Create one: "
                    + "Client access token NAME -role ROLE");
            }
            foreach (string trouble in isRequested ? troubles.Distinct() : troubles.Except(_troubles))
                LogTrouble(_logger, trouble);
            _troubles = troubles;
        }
        finally
        {
            _reading.Exit();
        }
    }

    private Dictionary<string, string?>? List(string end, List<string> troubles)
    {
        try
        {
            return TrustedFiles.Read(_folder, end, troubles);
        }
        catch (DirectoryNotFoundException)
        {
            return [];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            troubles.Add($"{_folder} cannot be read, so the trusted tokens stay as they are: {error.Message}");
            return null;
        }
    }

    private void Update<T>(TrustedTable<T> table, string end, string fault, List<string> troubles)
        where T : TrustedEntry
    {
        if (List(end, troubles) is not { } found)
            return;
        foreach (T revoked in table.Update(found, _revocations))
        {
            LogRevoked(_logger, revoked.Description);
            revoked.Revoke();
        }
        troubles.AddRange(table.InvalidFiles.Select(name => $"{Path.Combine(_folder, name)} {fault}"));
    }

    [LoggerMessage(4002, LogLevel.Warning, "{Sentence}")]
    private static partial void LogTrouble(ILogger logger, string sentence);

    [LoggerMessage(4003, LogLevel.Information, "{Caller} was revoked or changed; its connections are closed")]
    private static partial void LogRevoked(ILogger logger, string caller);
}

/// <summary>A token that is trusted, or was.</summary>
internal sealed class TrustedToken(TokenFile file) : TrustedEntry
{
    /// <summary>Its hash.</summary>
    public string Hash => file.Hash;

    /// <summary>Its owner and rights.</summary>
    public Principal Caller { get; } = file.Grant.HeldBy(file.Name, hasToken: true);

    public override string Description => Caller.Description;

    public override CallerGrant Grant { get; } = CallerGrant.Of(file.Name, file.Hash, file.Grant);
}
