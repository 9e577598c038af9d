using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Tests.ClientProgram;

public sealed class ExportTests
{
    [Fact]
    public void An_export_without_an_answer_leaves_the_last_one_alone()
    {
        using var program = new ProgramRun
        {
            Connect = (servers, timeout, inline, session, reads, stop) =>
                new FakeCluster().Connect(servers, timeout, inline, session, reads, stop) with
                {
                    Send = (_, _) => throw ChorusException.Failed("silent", "no answer"),
                },
        };
        string path = Path.Combine(program.Folder, "keys");
        File.WriteAllText(path, "yesterday");
        Assert.Equal(1, program.Run("export", "-file", path));
        Assert.Equal("yesterday", File.ReadAllText(path));
    }

    [Theory]
    [InlineData("yesterday", false, "yesterday")]
    [InlineData("yesterday", true, "today")]
    [InlineData("", false, "")]
    [InlineData("", true, "today")]
    public void Only_a_complete_file_replaces_the_last_one(string before, bool isComplete, string content)
    {
        using var program = new ProgramRun();
        string path = Path.Combine(program.Folder, "keys");
        File.WriteAllText(path, before);
        using (var file = new WholeFile(path))
        {
            file.Writer.Write("today");
            file.Writer.Flush();
            if (isComplete)
                file.Complete();
        }
        Assert.Equal(content, File.ReadAllText(Assert.Single(Directory.GetFiles(program.Folder, "keys*"))));
    }

    [Fact]
    public void Two_exports_to_one_file_do_not_mix()
    {
        using var program = new ProgramRun();
        string path = Path.Combine(program.Folder, "keys");
        using var first = new WholeFile(path);
        using var second = new WholeFile(path);
        first.Writer.Write("first");
        second.Writer.Write("the second");
        second.Writer.Flush();
        first.Complete();
        Assert.Equal("first", File.ReadAllText(path));
    }
}
