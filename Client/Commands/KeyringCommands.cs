using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary><c>keys</c>: makes keys, trusts them, lists them, and replaces them.</summary>
internal sealed class KeyringCommands
{
    private const string DefaultFolder = "keys";
    private const string OldMark = ".old";
    private const int LettersShown = 8;

    private readonly CommandContext _context;
    private readonly FlagOption<KeyRole?> _role = Flag.Value<KeyRole?>(
        "role", "member|observer|client|reader", "trust the CURVE key in this keyring, as a node (member), logger, "
            + "client or read-only client",
        ParseRole, null, null);

    private KeyringCommands(CommandContext context) => _context = context;

    /// <summary>Declares the commands.</summary>
    public static Command Create(CommandContext context)
    {
        var commands = new KeyringCommands(context);
        return new Command("keys", "Manages the CURVE keys with which nodes and clients encrypt and authenticate their "
            + $"connections. All commands work on the keyring that -keyring names, or '{DefaultFolder}'.")
        {
            commands.New(), commands.Trust(), commands.List(), commands.Rotate(),
        };
    }

    private Command New()
    {
        var names = new Argument<string>("NAME")
        {
            Description = $"owner names, separated by commas: '{Keyring.ServerName}' is the CURVE key of the cluster, "
                + "which all its servers share; a node's CURVE key is named after its -id",
        };
        return new Command(
            "new", "Creates a CURVE key pair: NAME.key, which is public, and NAME.key_secret, which only you can read.")
        {
            names,
        }
            .WithFlags(_role, _context.Output)
            .WithExamples(
                new("Client keys new server", "the CURVE key of a new cluster"),
                new("Client keys new node0,node1,node2 -role member",
                    "CURVE keys for three nodes, trusted immediately"),
                new("Client keys new client -role client", "the CURVE key that Client and ChorusClient use"))
            .Does((parsed, _) =>
            {
                KeyRole? role = parsed.GetValue(_role);
                string[] owners =
                    [.. parsed.GetRequiredValue(names).Split(',', StringSplitOptions.TrimEntries).Distinct()];
                foreach (string owner in owners)
                    CheckNew(owner, isTrusted: role is not null);
                KeyFile[] made = [.. owners.Select(KeyFile.Make)];
                foreach (KeyFile key in made)
                {
                    Store(key.Name, key);
                    if (role is not null)
                        key.WritePublic(TrustedPath(key.Name), role);
                }
                return Tell(parsed, role is { } said ? $"created and trusted as {Text(said)}" : "made", made);
            });
    }

    private Command Trust()
    {
        var file = new Argument<string>("FILE") { Description = "the public key, NAME.key" };
        return new Command(
            "trust", "Lets the owner of a public CURVE key connect. Servers apply the change within two seconds. To "
                + $"revoke it, remove its file from the folder '{Keyring.TrustFolder}'.")
        {
            file,
        }
            .WithFlags(_role, _context.Output)
            .WithExamples(
                new("Client keys trust alice.key", "alice may read and write"),
                new("Client keys trust log0.key -role observer", "log0 may record the log, without a vote"))
            .Does((parsed, _) =>
            {
                KeyFile key = KeyFile.Read(Path.Combine(_context.Terminal.Folder, parsed.GetRequiredValue(file)));
                CheckName(key.Name);
                KeyFile? before = ReadIfValid(TrustedPath(key.Name));
                bool isSame = before?.PublicKey == key.PublicKey;
                KeyRole role = parsed.GetValue(_role) ?? (isSame ? before!.Role : null) ?? key.Role ?? KeyRole.Client;
                key.WritePublic(TrustedPath(key.Name), role);
                if (before is not null && !isSame)
                {
                    _context.Terminal.Error.WriteLine(
                        $"note: the previous CURVE key of {key.Name} ({before.PublicKey}) is no longer trusted");
                }
                return Tell(parsed, $"trusted as {Text(role)}", key);
            });
    }

    private Command List() => new Command("list", "Lists the CURVE keys in the keyring and their trusted roles.")
        .WithFlags(_context.Output)
        .WithExamples(new CommandExample("Client keys list -keyring /etc/chorus/keys", "the keyring of a server"))
        .Does((parsed, _) =>
        {
            string folder = Folder();
            var table = new TextTable("NAME", "FILE", "KEY", "TRUSTED AS");
            JsonArray all = [];
            foreach (string path in Files(folder).Concat(Files(Path.Combine(folder, Keyring.TrustFolder))))
            {
                string file = Path.GetRelativePath(folder, path);
                KeyFile key = KeyFile.Read(path);
                bool isTrusted = Path.GetDirectoryName(file) == Keyring.TrustFolder;
                string role = isTrusted ? Text(key.Role ?? KeyRole.Client) : "-";
                table.Add(key.Name, file, key.PublicKey[..LettersShown] + "...", role);
                all.Add(new JsonObject
                {
                    ["name"] = key.Name,
                    ["file"] = file,
                    ["public_key"] = key.PublicKey,
                    ["trusted_as"] = isTrusted ? role : null,
                });
            }
            _context.AnswerFor(parsed).Tell(table.ToString(), () => new JsonObject { ["keys"] = all });
            return Task.FromResult(ExitCodes.Ok);
        });

    private Command Rotate()
    {
        var name = new Argument<string>("NAME") { Description = "owner of the CURVE key to replace" };
        return new Command(
            "rotate", "Replaces a CURVE key. The old public key is kept as NAME.old.key, so that no connection is "
                + "refused while servers and clients switch over; remove it afterwards.")
        {
            name,
        }
            .WithFlags(_context.Output)
            .WithExamples(
                new("Client keys rotate node0",
                    "both CURVE keys of node0 are trusted; its new connections use the new one"),
                new("Client keys rotate server", "then restart the servers one at a time"))
            .Does((parsed, _) =>
            {
                string owner = parsed.GetRequiredValue(name);
                CheckName(owner);
                KeyFile old = KeyFile.Read(Path.Combine(Folder(), owner + KeyFile.PublicEnd));
                string trusted = TrustedPath(owner);
                RefuseUnfinishedRotation(owner);
                var key = KeyFile.Make(owner);
                // The new key is trusted before anybody shows it.
                if (File.Exists(trusted))
                {
                    KeyFile before = KeyFile.Read(trusted);
                    before.WritePublic(TrustedPath(owner + OldMark));
                    key.WritePublic(trusted, before.Role ?? KeyRole.Client);
                }
                if (owner == Keyring.ServerName)
                    old.WritePublic(Path.Combine(Folder(), owner + OldMark + KeyFile.PublicEnd));
                Store(owner, key);
                return Tell(parsed, "replaced; the old CURVE key is still accepted", key);
            });
    }

    // The secret half may have been moved to its owner's machine, where it is in use.
    private void CheckNew(string owner, bool isTrusted)
    {
        CheckName(owner);
        string path = Path.Combine(Folder(), owner);
        if (Array.Find([path + KeyFile.SecretEnd, path + KeyFile.PublicEnd], File.Exists) is { } existing)
        {
            throw ChorusException.Failed(
                "key_exists", $"{existing} already exists", $"Replace it with Client keys rotate {owner}");
        }
        if (isTrusted && File.Exists(TrustedPath(owner)))
        {
            throw ChorusException.Failed(
                "key_exists", $"another CURVE key is already trusted as {owner}",
                $"Choose another name, or remove {TrustedPath(owner)} to revoke that key");
        }
    }

    // A second rotation would discard the old key, which running processes may still use.
    private void RefuseUnfinishedRotation(string owner)
    {
        string name = owner + OldMark + KeyFile.PublicEnd;
        string[] places = [Path.Combine(Folder(), name), Path.Combine(Folder(), Keyring.TrustFolder, name)];
        if (Array.Find(places, File.Exists) is { } old)
        {
            throw ChorusException.Failed(
                "rotation_unfinished", $"the previous CURVE key of {owner} may still be in use; nothing was changed",
                $"When all processes use the current CURVE key, remove {old} and rotate again");
        }
    }

    private static KeyFile? ReadIfValid(string path)
    {
        try
        {
            return KeyFile.Read(path);
        }
        catch (KeyringException)
        {
            return null;
        }
    }

    private void Store(string owner, KeyFile key)
    {
        string path = Path.Combine(Folder(), owner);
        key.WritePublic(path + KeyFile.PublicEnd);
        key.WriteSecret(path + KeyFile.SecretEnd);
    }

    private Task<int> Tell(ParseResult parsed, string what, params KeyFile[] keys)
    {
        _context.AnswerFor(parsed).Tell(
            string.Join('\n', keys.Select(key => $"{key.Name}: {what} ({key.PublicKey})")),
            () => new JsonObject
            {
                ["done"] = what,
                ["keys"] = new JsonArray(
                    [.. keys.Select(key => new JsonObject { ["name"] = key.Name, ["public_key"] = key.PublicKey })]),
            });
        return Task.FromResult(ExitCodes.Ok);
    }

    private string TrustedPath(string owner)
    {
        string folder = Path.Combine(Folder(), Keyring.TrustFolder);
        Directory.CreateDirectory(folder);
        return Path.Combine(folder, owner + KeyFile.PublicEnd);
    }

    private string Folder()
    {
        string folder = Path.Combine(_context.Terminal.Folder, Keyring.ChosenFolder ?? DefaultFolder);
        Directory.CreateDirectory(folder);
        return folder;
    }

    private static IEnumerable<string> Files(string folder) => Directory.Exists(folder)
        ? Directory.EnumerateFiles(folder, "*" + KeyFile.PublicEnd).Order(StringComparer.Ordinal)
        : [];

    private static string Text(KeyRole role) => role.ToString().ToLowerInvariant();

    private static KeyRole? ParseRole(string text) => KeyFile.TryParseRole(text, out KeyRole role)
        ? role
        : throw ChorusException.Usage($"-role: unknown role '{text}'", "Use member, observer, client or reader");

    private static void CheckName(string text)
    {
        if (!Chorus.Raft.NodeId.IsValidForNew(text))
            throw ChorusException.Usage($"'{text}' is not a valid name for a CURVE key", ReplicaHostOptions.NameRule);
    }
}
