using Chorus.Common.Messaging;
using Chorus.Tests.Curve;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Messaging;

/// <summary>A keyring with one member, and the same keys for peers that are not the product.</summary>
internal sealed class SocketKeys : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public SocketKeys()
    {
        Folder = new KeyFolder(_directory.Path);
        Member = Make("member", KeyRole.Member);
        Keyring = Folder.Open("member");
        Server = Of(KeyFile.Read(Keyring.SecretFileOf(Keyring.ServerName)));
    }

    public KeyFolder Folder { get; }

    public Keyring Keyring { get; }

    public ScriptedKeys Member { get; }

    public ScriptedKeys Server { get; }

    public ScriptedKeys Make(string name, KeyRole role) => Of(Folder.Make(name, role));

    public void Dispose() => _directory.Dispose();

    private static ScriptedKeys Of(KeyFile file) => new(file.Keys.PublicKey, file.Keys.SecretKey!);
}
