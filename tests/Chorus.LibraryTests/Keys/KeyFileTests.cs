using System.Runtime.Versioning;
using Chorus.Common.Messaging;
using Chorus.Tests.Log;

namespace Chorus.Tests.Keys;

public sealed class KeyFileTests : IDisposable
{
    // As pyzmq writes it.
    private const string OfOthers = """
        #   ****  Generated on 2026-01-01 by pyzmq  ****
        #   ZeroMQ CURVE **Secret** Certificate
        #   DO NOT PROVIDE THIS FILE TO OTHER USERS nor change its permissions.

        metadata
        curve
            public-key = "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID"
            secret-key = "D:)Q[IlAW!ahhC2ac:9*A}h:p?([4%wOTJ%JR%cs"
        """;

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    [UnsupportedOSPlatform("windows")]
    public void A_key_is_read_back_and_only_its_owner_may_read_the_secret_half()
    {
        var keys = new KeyFolder(_folder.Path);
        KeyFile made = keys.Make("node0", KeyRole.Member);
        KeyFile secret = KeyFile.Read(Path.Combine(_folder.Path, "node0.key_secret"));
        KeyFile trusted = KeyFile.Read(keys.TrustedFile("node0"));
        Assert.Equal((made.PublicKey, "node0", true), (secret.PublicKey, secret.Name, secret.IsSecret));
        Assert.Equal((made.PublicKey, KeyRole.Member, false), (trusted.PublicKey, trusted.Role, trusted.IsSecret));
        Assert.Equal(
            UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Path.Combine(_folder.Path, "node0.key_secret")));
        File.SetUnixFileMode(Path.Combine(_folder.Path, "node0.key_secret"), (UnixFileMode)0b110_100_100);
        KeyringException open = Assert.Throws<KeyringException>(() => keys.Open("node0"));
        Assert.Contains("every user on this machine can read", open.Message, StringComparison.Ordinal);

        // The layout of a Kubernetes Secret.
        string link = Path.Combine(_folder.Path, "mounted.key_secret");
        Directory.CreateSymbolicLink(Path.Combine(_folder.Path, "..data"), ".");
        File.CreateSymbolicLink(link, "..data/node0.key_secret");
        Assert.Contains("defaultMode: 0440", Assert.Throws<KeyringException>(() => KeyFile.Read(link)).Cure);
        File.SetUnixFileMode(link, UnixFileMode.UserRead | UnixFileMode.GroupRead);
        Assert.True(KeyFile.Read(link).IsSecret);
    }

    [Fact]
    public void The_files_of_other_libraries_are_read()
    {
        KeyFile? key = KeyFile.Parse(OfOthers, "alice");
        Assert.Equal(("alice", true, null), (key?.Name, key?.IsSecret, key?.Role));
        Assert.Equal("Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID", key?.PublicKey);
    }

    [Theory]
    [InlineData("")]
    [InlineData("public-key = \"too short\"")]
    [InlineData("public-key = \"Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hI~\"")]
    [InlineData("role = \"king\"\npublic-key = \"Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID\"")]
    public void What_is_no_key_is_none(string text) => Assert.Null(KeyFile.Parse(text, "x"));

    [Fact]
    public void A_broken_or_empty_folder_leaves_those_trusted_who_were()
    {
        var keys = new KeyFolder(_folder.Path);
        string alice = keys.Make("alice", KeyRole.Client).PublicKey;
        string bob = keys.Make("bob", KeyRole.Reader).PublicKey;
        var trusted = new TrustedKeys(keys.TrustedPath);
        Assert.Empty(trusted.Read());
        TrustedKey before = trusted.Find(alice)!;
        Assert.Equal(("alice", KeyRole.Client), (before.Name, before.Role));

        File.WriteAllText(keys.TrustedFile("alice"), "half");
        File.WriteAllText(keys.TrustedFile("carol"), "nothing");
        string told = string.Join('\n', trusted.Read().Order(StringComparer.Ordinal));
        Assert.Contains("alice.key holds no CURVE key, so the one that it held before", told, StringComparison.Ordinal);
        Assert.Contains("carol.key holds no CURVE key and is skipped", told, StringComparison.Ordinal);
        Assert.Same(before, trusted.Find(alice));

        File.Delete(keys.TrustedFile("bob"));
        trusted.Read();
        Assert.Equal((null, 1), (trusted.Find(bob), trusted.Removals));

        Directory.Delete(keys.TrustedPath, recursive: true);
        Assert.Contains("the previously trusted CURVE keys remain trusted", Assert.Single(trusted.Read()),
            StringComparison.Ordinal);
        Directory.CreateDirectory(keys.TrustedPath);
        Assert.Contains("holds no CURVE key, so the previously", Assert.Single(trusted.Read()),
            StringComparison.Ordinal);
        Assert.Same(before, trusted.Find(alice));
    }

    [Fact]
    public void A_missing_folder_is_named_as_such() => Assert.Contains(
        "does not exist",
        Assert.Throws<KeyringException>(() => Keyring.Open(Path.Combine(_folder.Path, "typo"), "dora")).Message);

    [Fact]
    public void A_missing_key_is_named_with_the_command_that_makes_it()
    {
        var keys = new KeyFolder(_folder.Path);
        Assert.Contains(
            "Client access new dora", Assert.Throws<KeyringException>(() => keys.Open("dora")).Cure,
            StringComparison.Ordinal);
        File.Delete(Path.Combine(_folder.Path, "server.key"));
        keys.Make("dora");
        Assert.Contains(
            "no public CURVE key for the servers", Assert.Throws<KeyringException>(() => keys.Open("dora")).Message,
            StringComparison.Ordinal);
    }
}
