using System.Security.Cryptography;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Subscriptions;

public sealed class SignerCommandTests : IDisposable
{
    private readonly ProgramRun _program = new();

    private string Pem => Path.Combine(_program.Folder, "shop.pem");

    public void Dispose() => _program.Dispose();

    [Fact]
    public void The_file_of_the_private_key_is_private_and_never_overwritten()
    {
        Assert.Equal(0, _program.Run("access", "signer", "shop", "-out", Pem));
        Assert.DoesNotContain("PRIVATE", _program.Out);
        if (!OperatingSystem.IsWindows())
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Pem));

        Assert.Equal(1, _program.Run("access", "signer", "shop", "-out", Pem));
        Assert.Equal(1, _program.Run("access", "signer", "other", "-out", Pem));

        Assert.Single(Directory.GetFiles(Path.Combine(_program.Folder, "keys", "trusted")));
        Assert.Equal(0, _program.Run("access", "ticket", "shop", "inbox", "-key", "k"));
    }

    [Fact]
    public void An_existing_public_key_is_trusted_and_escaped_line_breaks_are_named()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        File.WriteAllText(Pem, key.ExportSubjectPublicKeyInfoPem());
        Assert.Equal(0, _program.Run("access", "signer", "shop", "-public", Pem));

        File.WriteAllText(Pem, key.ExportPkcs8PrivateKeyPem());
        Assert.Equal(0, _program.Run("access", "ticket", "shop", "inbox", "-key", "k"));
        File.WriteAllText(Pem, key.ExportPkcs8PrivateKeyPem().ReplaceLineEndings(@"\n"));
        Assert.Equal(2, _program.Run("access", "ticket", "shop", "inbox", "-key", "k"));
        Assert.Contains("in place of line breaks", _program.Error);
    }
}
