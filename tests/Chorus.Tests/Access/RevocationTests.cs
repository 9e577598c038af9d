using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Tests.ClientProgram;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Access;

/// <summary>An operator changes her keyring, and copies it over that of a server, which deletes nothing.</summary>
public sealed class RevocationTests : IDisposable
{
    private readonly ProgramRun _program = new();
    private readonly TrustedKeys _server;

    public RevocationTests()
    {
        _server = new TrustedKeys(Directory.CreateDirectory(PathOf("server/trusted")).FullName);
        Change("new", "node0,alice", "-role", "member");
    }

    public void Dispose() => _program.Dispose();

    [Fact]
    public void A_revoked_key_loses_its_connections_until_it_is_trusted_again()
    {
        string alice = KeyOf("alice");
        TrustedKey connection = _server.Find(alice)!;
        uint digest = _server.Grants.Digest;

        Change("revoke", "alice");
        Assert.Null(_server.Find(alice));
        Assert.False(connection.IsTrusted);
        Assert.NotEqual(digest, _server.Grants.Digest);
        var restarted = new TrustedKeys(_server.Folder);
        Assert.Empty(restarted.Read());
        Assert.Null(restarted.Find(alice));

        Change("trust", "keys/alice.key", "-role", "member");
        Assert.NotNull(_server.Find(alice));
        Assert.Equal(digest, _server.Grants.Digest);
    }

    [Fact]
    public void Two_rotations_revoke_both_old_keys()
    {
        List<string> old = [];
        while (old.Count < 2)
        {
            old.Add(KeyOf("alice"));
            Change("rotate", "alice");
            Assert.NotNull(_server.Find(old[^1]));
            Change("revoke", "alice.old.key");
        }

        Assert.All(old, key => Assert.True(_server.IsRevoked(key) && _server.Find(key) is null));
        Assert.NotNull(_server.Find(KeyOf("alice")));
    }

    [Fact]
    public void A_token_and_a_signer_are_revoked_and_their_name_can_be_used_again()
    {
        byte[] first = Encoding.ASCII.GetBytes(Change("token", "shop", "-role", "reader"));
        Change("signer", "shop");
        using var tokens = new TrustedTokens(PathOf("server"), false, NullLogger.Instance);
        TrustedEntry[] inUse = [tokens.Find(first)!, tokens.FindSigner("shop")!];

        Change("revoke", "shop");
        Waiting.Until(() => inUse.All(entry => entry.Revoked.IsCancellationRequested), "their connections end");
        Assert.Null(tokens.Find(first));
        Assert.Null(tokens.FindSigner("shop"));

        byte[] second = Encoding.ASCII.GetBytes(Change("token", "shop", "-role", "reader"));
        Waiting.Until(() => tokens.Find(second) is not null, "the new token works");
    }

    [Fact]
    public void A_list_that_is_being_replaced_or_is_damaged_stays_in_force()
    {
        Change("revoke", "alice");
        string path = PathOf("server/trusted/alice.revoked");
        string text = File.ReadAllText(path);

        File.Delete(path);
        _server.Read();
        Assert.Null(_server.Find(KeyOf("alice")));
        File.WriteAllText(path, text.ReplaceLineEndings("\r\n"), Encoding.Unicode);
        Assert.Empty(_server.Read());
        File.WriteAllText(path, text[..^9]);
        _server.Read();
        Assert.Contains("alice.revoked", Assert.Single(_server.Read()));
        Assert.Null(_server.Find(KeyOf("alice")));
    }

    [Fact]
    public void The_leftover_file_of_a_revoked_key_is_not_listed_and_lends_no_role_to_a_new_key()
    {
        Change("revoke", "alice");
        File.Copy(PathOf("server/trusted/alice.key"), PathOf("keys/trusted/alice.key"));

        Assert.DoesNotContain("trusted/alice.key", Change("list"));
        Change("rotate", "alice");
        Assert.Null(_server.Find(KeyOf("alice")));
        Assert.Equal(ExitCodes.Failed, _program.Run("access", "revoke", "node0"));
    }

    private string PathOf(string name) => Path.Combine(_program.Folder, name);

    private string KeyOf(string name) => KeyFile.Read(PathOf($"keys/{name}.key")).PublicKey;

    private string Change(params string[] arguments)
    {
        Assert.True(_program.Run(["access", .. arguments]) == 0, _program.Error);
        foreach (string file in Directory.GetFiles(PathOf("keys/trusted")))
            File.Copy(file, Path.Combine(_server.Folder, Path.GetFileName(file)), overwrite: true);
        // The end of a revocation takes two reads.
        _server.Read();
        _server.Read();
        return _program.Out.Trim();
    }
}
