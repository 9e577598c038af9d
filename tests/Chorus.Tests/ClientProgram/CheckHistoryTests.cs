using System.Text.Json.Nodes;

namespace Chorus.Tests.ClientProgram;

public sealed class CheckHistoryTests : IDisposable
{
    private const string Write = """
        {"process":1,"type":"invoke","op":"write","key":"<k>","value":"a & b","time":10}
        {"process":1,"type":"ok","op":"write","key":"<k>","value":"a & b","time":20}
        {"process":2,"type":"invoke","op":"read","key":"<k>","time":30}
        """;

    private readonly ProgramRun _program = new();

    public void Dispose() => _program.Dispose();

    [Fact]
    public void A_history_that_some_order_explains_is_linearizable()
    {
        WriteFile(Write, """{"process":2,"type":"ok","op":"read","value":"a & b","time":40}""");
        Assert.Equal(0, _program.Run("check-history", "h.ndjson"));
        Assert.Equal("2 operations on 1 key, 0 of unknown outcome, 0 refused: linearizable\n", _program.Out);
        Assert.False(File.Exists(Path.Combine(_program.Folder, "h.ndjson.html")));
    }

    [Fact]
    public void A_contradiction_is_explained_on_a_page_that_shows_text_as_text()
    {
        WriteFile(Write, """{"process":2,"type":"ok","op":"read","value":null,"time":40}""");
        Assert.Equal(4, _program.Run("check-history", "h.ndjson", "-o", "json"));
        JsonNode answer = JsonNode.Parse(_program.Out)!;
        Assert.False((bool?)answer["linearizable"]);
        Assert.Equal(
            "No order explains the response to client 2, 'read: nothing'. It could have been a & b.",
            (string?)answer["contradictions"]![0]!["reason"]);
        Assert.Contains("Open h.ndjson.html", _program.Error, StringComparison.Ordinal);
        string page = File.ReadAllText(Path.Combine(_program.Folder, "h.ndjson.html"));
        Assert.Contains("Key &lt;k&gt;", page, StringComparison.Ordinal);
        Assert.Contains("write a &amp; b", page, StringComparison.Ordinal);
        Assert.DoesNotContain("<k>", page, StringComparison.Ordinal);
    }

    [Fact]
    public void What_the_command_history_wrote_is_read_too()
    {
        WriteFile("chorus-history 1", "1 0 Set 0 0 0 100 200 Done 1 1 5", "2 1 Get 0 0 0 210 300 Done 0 0 5", "end 2");
        Assert.Equal(4, _program.Run("check-history", "h.ndjson", "-out", "page.html"));
        Assert.True(File.Exists(Path.Combine(_program.Folder, "page.html")));
    }

    [Fact]
    public void A_file_that_is_no_history_is_refused_with_its_line()
    {
        WriteFile("{\"process\":1,\"type\":\"invoke\",\"op\":\"jump\"}");
        Assert.Equal(1, _program.Run("check-history", "h.ndjson"));
        Assert.Contains("h.ndjson: line 1: unknown op 'jump'", _program.Error, StringComparison.Ordinal);
        Assert.Equal(1, _program.Run("check-history", "missing"));
        Assert.Equal(2, _program.Run("check-history"));
    }

    private void WriteFile(params string[] lines) =>
        File.WriteAllLines(Path.Combine(_program.Folder, "h.ndjson"), lines);
}
