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

    [Theory]
    [MemberData(nameof(SavedText.UnmarkedForms), MemberType = typeof(SavedText))]
    public void Unmarked_UTF16_is_refused_with_its_cause(string form)
    {
        using var folder = new TemporaryDirectory();
        string path = Path.Combine(folder.Path, "a.key");
        File.WriteAllText(path, $"public-key = \"{KeyFile.Make("a").PublicKey}\"\n");
        File.AppendAllBytes(path, SavedText.As(form, "role = \"reader\"\n"));
        using var dump = new MemoryStream(SavedText.As(form, """{"key":"a","value":"b"}"""));
        List<string> troubles = [];

        Assert.Null(TrustedFiles.Read(folder.Path, ".key", troubles)["a.key"]);
        string[] errors =
        [
            Assert.Single(troubles),
            Assert.Throws<KeyringException>(() => KeyFile.Read(path)).Message,
            Assert.Throws<TomlException>(() => TomlDocument.Load(path)).Message,
            Assert.Throws<DumpException>(() => new DumpReader(dump, DumpFormat.Auto, Assert.Fail).Read().ToList())
                .Message,
        ];
        Assert.All(errors, error => Assert.Contains("not UTF-8", error));
    }

    [Fact]
    public void Commands_in_unmarked_UTF16_are_refused_with_that_cause()
    {
        using var program = new ProgramRun();

        Assert.NotEqual(0, program.RunWithInput(Encoding.Latin1.GetString(SavedText.As("utf-16", "get a")), "repl"));
        Assert.Contains("not UTF-8", program.Error);
    }

    [Fact]
    public void A_line_in_another_encoding_does_not_end_the_revocations_before_it()
    {
        using var folder = new TemporaryDirectory();
        string fingerprint = Revocations.FingerprintOf("a");
        Revocations.Add(folder.Path, "a", fingerprint);
        File.AppendAllBytes(
            Path.Combine(folder.Path, "a.revoked"), SavedText.As("utf-16", Revocations.FingerprintOf("b")));
        var revocations = new Revocations(folder.Path);
        List<string> troubles = [];

        revocations.Read(troubles);

        Assert.True(revocations.Contains(fingerprint));
        Assert.Contains("not a fingerprint", Assert.Single(troubles));
    }

    [Fact]
    public void A_dump_keeps_characters_that_span_its_buffers()
    {
        string value = string.Concat(Enumerable.Repeat("é😀\uFFFDab", 50_000));
        using var dump = new MemoryStream(Encoding.UTF8.GetBytes($$"""{"key":"a","value":"{{value}}"}"""));

        ReadOnlyMemory<byte> read = new DumpReader(dump, DumpFormat.Auto, Assert.Fail).Read().Single().Edit.Value;

        Assert.Equal(value, Encoding.UTF8.GetString(read.Span));
    }
}
