using System.Text;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Client.Import;
using Chorus.Common.Messaging;
using Chorus.Common.Toml;
using Chorus.Tests.Log;

namespace Chorus.Tests.ClientProgram;

public sealed class SavedFileTests
{
    [Theory]
    [MemberData(nameof(SavedText.Forms), MemberType = typeof(SavedText))]
    public void Every_reader_gets_the_same_however_an_editor_has_saved_the_text(string form)
    {
        using var folder = new TemporaryDirectory();
        string Save(string name, string text)
        {
            File.WriteAllBytes(Path.Combine(folder.Path, name), SavedText.As(form, text));
            return Path.Combine(folder.Path, name);
        }
        string key = KeyFile.Make("a").PublicKey;
        Assert.Equal(key, KeyFile.Read(Save("a.key", $"public-key = \"{key}\"\n")).PublicKey);
        string appended = Encoding.UTF8.GetString(SavedText.As("utf-16 crlf", "role = \"reader\"\n"));
        Assert.Equal(KeyRole.Reader, KeyFile.Parse($"public-key = \"{key}\"\n{appended}", "a")?.Role);
        Save("a.token", "name = \"é\"\n");
        Assert.Equal("name = \"é\"\n", TrustedFiles.Read(folder.Path, ".token", [])["a.token"]);
        Assert.Equal("one\ntwo\n", SettingsFile.Read(Save("hosts", "one\ntwo\n")));
        Assert.Equal("é", TomlDocument.Load(Save("a.toml", "a = \"é\"\n")).Root.Entries.Single().Value.AsString);

        using var lines = new ByteLineReader(new MemoryStream(SavedText.As(form, "set a é\nb\n")));
        Assert.Equal(("set a é", "b", null), (lines.ReadLine(), lines.ReadLine(), lines.ReadLine()));
        using var dump = new MemoryStream(SavedText.As(form, """{"key":"a","value":"é"}""" + "\n"));
        Assert.Equal(
            "é"u8.ToArray(), new DumpReader(dump, DumpFormat.Auto, Assert.Fail).Read().Single().Edit.Value.ToArray());
    }
}
