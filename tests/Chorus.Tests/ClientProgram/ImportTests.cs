using System.Text;
using Chorus.Client.Import;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests.ClientProgram;

public sealed class ImportTests : IDisposable
{
    private const string First = """{"key":"first","value":"1"}""" + "\n";

    private readonly ProgramRun _program = new();

    public void Dispose() => _program.Dispose();

    [Theory]
    [InlineData("""  \n\n{"key":"host","value":"db1"}\n   \n""", "")]
    [InlineData("""[{"key":"host","value_base64":"ZGIx","version":3}]""", "")]
    [InlineData("""[{"key":"host","value":"db1"}]""", "")]
    [InlineData("""[\n\t{\n\t\t"key": "host",\n\t\t"flags": 0,\n\t\t"value": "ZGIx"\n\t}\n]""", "Consul")]
    [InlineData("""[{"key":"host","flags":0,"value":"ZGIx","owner":"ann"}]""", "Consul")]
    [InlineData("""[{"key":"host","flags":null,"value":"ZGIx"}]""", "Consul")]
    [InlineData("""[{"key":"host","flags":16210313421097356768,"value":"ZGIx"}]""", "more than 32 bits")]
    [InlineData("""[{"key":"host","flags":0,"value":"db1"}]""", "")]
    [InlineData("""{"key":"host","flags":0,"value":"blue"}\n{"key":"host","flags":0,"value":"db1"}""", "")]
    [InlineData("""{"key":"host","flags":0,"value":"ZGIx"}\n{"key":"host","value":"db1"}""", "-format consul")]
    [InlineData("""[{"Key":"host","Flags":0,"Value":"ZGIx","ModifyIndex":7}]""", "Consul")]
    [InlineData("""{"key":"aG9zdA==","create_revision":2,"mod_revision":2,"version":1,"value":"ZGIx"}""", "etcd")]
    [InlineData("""{"header":{},"kvs":[{"key":"aG9zdA==","mod_revision":"2","value":"ZGIx"}],"more":false}""", "etcd")]
    [InlineData("""{"key":"aG9zdA==","mod_revision":2,"value":"ZGIx","lease":7}""", "will not expire")]
    [InlineData("""{"key":"host","value":"db1","expiry":5}""", "'expiry' is not imported (first on line 1)")]
    [InlineData("""{"key":"host","value":"old"}\n{"key":"host","value":"db1"}""", "")]
    public void Dumps_of_Chorus_etcd_and_Consul_set_the_same_key(string dump, string note)
    {
        Assert.Equal(0, _program.RunWithInput(dump.Replace("\\n", "\n").Replace("\\t", "\t"), "import"));
        Assert.Equal("db1"u8.ToArray(), _program.Cluster.Values["host"]);
        Assert.Single(_program.Cluster.Values);
        Assert.Contains(note, _program.Error, StringComparison.Ordinal);
        Assert.Equal(note.Length == 0, _program.Error.Length == 0);
    }

    [Fact]
    public void A_dump_that_etcd_has_cut_short_fails_the_import()
    {
        const string Dump =
            """{"header":{},"kvs":[{"key":"aG9zdA==","mod_revision":"2","value":"ZGIx"}],"more":true}""";

        Assert.Equal(1, _program.RunWithInput(Dump, "import"));

        Assert.Contains(
            "etcd has more keys than this dump holds; 1 entry set", _program.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"key":"a","key":"b","value":"1"}""", "the field 'key' appears twice")]
    [InlineData("""{"key":"a","value":"ü in Latin-1"}""", "the input is not UTF-8")]
    [InlineData("""{"key":"a","value":5}""", "'value' must be a string")]
    [InlineData("""{"key":"a"}""", "'value' is missing")]
    [InlineData("""{"key":"","value":"1"}""", "'key' is empty")]
    [InlineData("""{"key":"a","value_hex":"xyz"}""", "'value_hex' is not hexadecimal")]
    [InlineData("""{"key":"a","value":"1","flags":-1}""", "'flags' must be an integer")]
    [InlineData("""{"key":"a","value":"1","expires":"01/02/2030"}""", "'expires': '01/02/2030' is not a time")]
    [InlineData("""{"key":"a","value":"1","ttl":"soon"}""", "'ttl' must be a number")]
    [InlineData("""[{"Key":"a","Value":"not encoded","ModifyIndex":7}]""", "'Value' is not base64")]
    [InlineData("""{"key":"a","value":"1""", "invalid JSON")]
    [InlineData("key,value", "expected a JSON object")]
    public void A_refusal_names_line_field_and_how_many_keys_were_set(string line, string cause)
    {
        File.WriteAllText(Path.Combine(_program.Folder, "keys"), First + line, Encoding.Latin1);
        Assert.Equal(1, _program.Run("import", "-file", "keys"));
        Assert.Contains($"line 2: {cause}", _program.Error, StringComparison.Ordinal);
        Assert.Contains("1 entry set", _program.Error, StringComparison.Ordinal);
        Assert.Equal(["first"], _program.Cluster.Values.Keys);
    }

    [Fact]
    public void A_write_that_the_cluster_refuses_is_named_by_its_line()
    {
        using var program = new ProgramRun
        {
            Cluster = new FakeCluster { Outcome = number => number == 2 ? Code.TooLarge : Code.Ok },
        };
        string dump = First + First.Replace("first", "b") + First.Replace("first", "c");
        Assert.Equal(1, program.RunWithInput(dump, "import"));
        Assert.Contains("line 2, key 'b': refused with TooLarge; 1 entry ", program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_dry_run_sets_nothing_and_a_format_overrides_the_guess()
    {
        const string Dump = """[{"key":"a","flags":0,"value":"test"}]""";
        Assert.Equal(0, _program.RunWithInput(Dump, "import", "-dry-run"));
        Assert.Empty(_program.Cluster.Connections);
        Assert.Equal(0, _program.RunWithInput(Dump, "import", "-format", "chorus"));
        Assert.Equal("test"u8.ToArray(), _program.Cluster.Values["a"]);
    }

    [Fact]
    public void A_dry_run_names_a_value_above_the_default_limit()
    {
        string dump = First + $$"""{"key":"big","value":"{{new string('x', 1_200_000)}}"}""";
        Assert.Equal(0, _program.RunWithInput(dump, "import", "-dry-run"));
        Assert.Contains("line 2, key 'big': the value has 1200000 bytes", _program.Error, StringComparison.Ordinal);
        Assert.Contains("1 too large", _program.Out, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("2030-01-01T00:00:00.000Z")]
    [InlineData("2030-01-01T00:00:00")]
    [InlineData("2030-01-01T02:00:00+02:00")]
    [InlineData("2030-01-01 00:00:00.000000001Z")]
    [InlineData("2029-12-31 19:00:00-05")]
    [InlineData("2030-01-01 00:00:00 +0000 UTC")]
    [InlineData("2030-01-01")]
    public void The_usual_forms_of_a_time_are_read(string time) => Assert.Equal(
        new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero),
        Single(Encoding.UTF8.GetBytes($$"""{"key":"a","value":"1","expires":"{{time}}"}""")).Expires);

    [Fact]
    public void A_ttl_in_a_file_from_PowerShell_becomes_a_lifetime() => Assert.Equal(
        TimeSpan.FromMinutes(10),
        Single(Encoding.Unicode.GetBytes("\uFEFF" + """{"key":"a","value":"1","ttl":600}""")).Lifetime);

    [Theory]
    [InlineData("7.0")]
    [InlineData("\"7\"")]
    public void Flags_may_have_a_point_or_quotes(string flags) => Assert.Equal(
        7u, Single(Encoding.UTF8.GetBytes($$"""{"key":"a","value":"1","flags":{{flags}}}""")).Flags);

    private static KeyEdit Single(byte[] dump) =>
        Assert.Single(new DumpReader(new MemoryStream(dump), DumpFormat.Auto, Assert.Fail).Read()).Edit;
}
