using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// A folder of keys: the own pair of a process, the public keys of the servers that it may speak to, and, for servers,
/// the cluster's pair and the keys that may connect. Read again whenever a connection is made anew. Thread-safe.
/// </summary>
/// <remarks>
/// <c>NAME.key_secret</c>: the own pair. <c>server*.key</c>: public keys of servers. <c>server.key_secret</c>: the pair
/// with which servers listen. <c>trusted/*.key</c>: who may connect.
/// </remarks>
public sealed class Keyring
{
    /// <summary>Environment variable that names the folder, where nothing else does.</summary>
    public const string FolderVariable = "CHORUS_KEYRING";

    /// <summary>Environment variable that names the own key, where nothing else does.</summary>
    public const string NameVariable = "CHORUS_AS";

    /// <summary>The name of the key of clients, where nothing else names one.</summary>
    public const string ClientName = "client";

    /// <summary>The name of the pair with which servers listen.</summary>
    public const string ServerName = "server";

    /// <summary>The folder, inside of that of the keys, with those that may connect.</summary>
    public const string TrustFolder = "trusted";

    /// <summary>The address comes first, because another cluster's key would make the keyring useless.</summary>
    internal const string OtherKeyCure =
        "Check the address first; a Logger has other ports for each of its clusters. If it is right, use the keyring "
        + $"of its cluster, with the current {ServerName}{KeyFile.PublicEnd}";

    private static (string? Folder, string? Name) _chosen;

    private volatile Held _held;
    private bool _isRefreshing;

    private Keyring(string folder, string name)
    {
        (Folder, Name) = (folder, name);
        _held = Read();
    }

    /// <summary>Where the keys are.</summary>
    public string Folder { get; }

    /// <summary>The name of the own key.</summary>
    public string Name { get; }

    /// <summary>The public half of the own key, in Z85.</summary>
    internal string PublicKey => _held.Own.PublicKeyZ85!;

    /// <summary>Whether this process was told to use keys.</summary>
    public static bool IsChosen => ChosenFolder is not null;

    /// <summary>The folder of the keys that this process was told to use; null: it uses none.</summary>
    public static string? ChosenFolder => _chosen.Folder
        ?? (Environment.GetEnvironmentVariable(FolderVariable) is { Length: > 0 } folder ? folder : null);

    /// <summary>The own key that this process was told to use; null or empty: none was named.</summary>
    internal static string? ChosenName => _chosen.Name ?? Environment.GetEnvironmentVariable(NameVariable);

    /// <summary>Has everything that this process connects and listens with use keys, from now on.</summary>
    /// <param name="folder">Where they are; null: as the environment says.</param>
    /// <param name="name">The own key; null: as the environment says.</param>
    public static void Choose(string? folder, string? name) => _chosen = (folder, name);

    /// <summary>
    /// The own key of a process where nothing names one. A server says its id, so that the clients within it, such as
    /// those behind its page, need no key of theirs.
    /// </summary>
    internal static string UsualName { get; set; } = ClientName;

    /// <summary>The keys that were chosen for this process; null: it uses none.</summary>
    /// <param name="nameIfNoneChosen">
    /// The own key, where nothing names one; null: the client's, or that of the server which the process is.
    /// </param>
    /// <exception cref="KeyringException">They cannot be read.</exception>
    public static Keyring? OfProcess(string? nameIfNoneChosen = null)
    {
        if (ChosenFolder is not { } folder)
            return null;
        return Open(folder, ChosenName is { Length: > 0 } name ? name : nameIfNoneChosen ?? UsualName);
    }

    /// <summary>Reads a folder.</summary>
    /// <param name="folder">Where the keys are.</param>
    /// <param name="name">The own key.</param>
    /// <exception cref="KeyringException">The own key or that of the servers is missing, or cannot be read.</exception>
    public static Keyring Open(string folder, string name) => new(folder, name);

    /// <summary>The public keys of the servers that it may speak to.</summary>
    internal IReadOnlyList<byte[]> ServerKeys => _held.Servers;

    /// <summary>The file of the secret half of a key.</summary>
    internal string SecretFileOf(string name) => Path.Combine(Folder, name + KeyFile.SecretEnd);

    /// <summary>Reads the folder again, for the connections that are made from now on.</summary>
    /// <exception cref="KeyringException">A key is missing or damaged; the previous keys stay in use.</exception>
    internal void Reload() => _held = Read();

    /// <summary>
    /// Has another thread read the folder again, unless one is doing so: the caller may be a replica's loop, which must
    /// not wait for a disk. What can no longer be read stays as it was.
    /// </summary>
    internal void BeginRefresh()
    {
        if (!Interlocked.Exchange(ref _isRefreshing, true))
            ThreadPool.UnsafeQueueUserWorkItem(static keys => keys.Refresh(), this, preferLocal: false);
    }

    private void Refresh()
    {
        try
        {
            Reload();
        }
        catch (KeyringException)
        {
            // Somebody is at it: there is another time.
        }
        finally
        {
            Volatile.Write(ref _isRefreshing, false);
        }
    }

    /// <summary>Why a greeting failed, and what to do; null: it did not fail because of keys.</summary>
    /// <remarks>
    /// A connection that merely ends proves nothing, because the server may have died: see <see cref="KeyDiagnosis"/>.
    /// </remarks>
    internal (string Message, string Cure)? Objection(SocketEventKind happened, Endpoint endpoint) => happened switch
    {
        // The folder of every admitted application calls its key "client", as the operator's keyring calls the
        // operator's. Trusting it under that name would replace the latter.
        SocketEventKind.HandshakeFailedAuthentication when Name == ClientName => (
            $"{endpoint} does not trust the CURVE key of {Name} in {Folder}",
            "It may have been revoked. If Client cluster admit has made that folder, admit the application again. "
                + "Otherwise trust its public key on all servers (Client access trust FILE -role ROLE)"),
        SocketEventKind.HandshakeFailedAuthentication => (
            $"{endpoint} does not trust the CURVE key of {Name}",
            $"Trust it on all servers (Client access trust {Name}{KeyFile.PublicEnd} -role ROLE)"),
        SocketEventKind.HandshakeFailedProtocol => (
            $"{endpoint} closed the connection during the handshake: its CURVE key differs from the one in {Folder}, "
                + "or it uses none",
            OtherKeyCure),
        _ => null,
    };

    /// <summary>Has a socket of NetMQ show this process's key to whom it connects with.</summary>
    /// <param name="options">Of the socket; they hold for connections that are made from now on.</param>
    /// <param name="turn">Which of the servers' keys the other side must have: each in turn.</param>
    internal void SecureClient(SocketOptions options, int turn)
    {
        Held held = _held;
        options.Set(SocketOption.CurveServerKey, held.Servers[turn % held.Servers.Length]);
        options.Set(SocketOption.CurvePublicKey, held.Own.PublicKey);
        options.Set(SocketOption.CurveSecretKey, held.Own.SecretKey);
    }

    /// <summary>The client's side of a handshake, with the keys as they are now.</summary>
    /// <param name="turn">Which of the servers' keys the other side must have: each in turn.</param>
    /// <param name="metadata">What the socket tells of itself.</param>
    internal CurveClientHandshake NewHandshake(int turn, byte[] metadata)
    {
        Held held = _held;
        return new(held.Own.PublicKey, held.Own.SecretKey!, held.Servers[turn % held.Servers.Length], metadata);
    }

    /// <summary>The secret key of the cluster, which only servers have.</summary>
    internal byte[] ReadServerSecret() => [.. KeyFile.Read(SecretFileOf(ServerName)).Keys.SecretKey!];

    private Held Read()
    {
        if (!Directory.Exists(Folder))
        {
            throw new KeyringException(
                $"there is no CURVE key for '{Name}': the folder {Folder} does not exist",
                "Correct -keyring or CHORUS_KEYRING. Client access new -help shows how to create a keyring");
        }
        string own = SecretFileOf(Name);
        if (!File.Exists(own))
        {
            throw new KeyringException(
                $"there is no CURVE key for '{Name}' in {Folder}",
                $"Name another one with -as or the variable {NameVariable}, or create it (Client access new {Name} "
                    + $"-keyring {ShellWord.Of(Folder)}). Add -role observer for a Logger, and -role member for a "
                    + "replica");
        }
        string[] servers =
            [.. Directory.EnumerateFiles(Folder, ServerName + "*" + KeyFile.PublicEnd).Order(StringComparer.Ordinal)];
        if (servers.Length == 0)
        {
            throw new KeyringException(
                $"there is no public CURVE key for the servers in {Folder}",
                $"Copy {ServerName}{KeyFile.PublicEnd} of the cluster there, or create it for a new cluster (Client "
                    + $"access new {ServerName} -keyring {ShellWord.Of(Folder)})");
        }
        return new Held(KeyFile.Read(own).Keys, [.. servers.Select(file => KeyFile.Read(file).Keys.PublicKey)]);
    }

    private sealed record Held(NetMQCertificate Own, byte[][] Servers);
}
