using Chorus.Client.Commands;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Hosting;

public sealed class WordingTests
{
    [Fact]
    public void A_text_line_names_its_node_once_and_writes_states_as_words()
    {
        using var folder = new TemporaryDirectory();
        using (HostLogging logging = HostLogging.Open("log0", folder.Path, verbose: false, quiet: true))
        {
            ILogger logger = logging.Factory.CreateLogger("test");
            logger.Goes("log0", FollowerState.CatchingUp, new(7));
            logger.Goes("log1", FollowerState.CatchingUp, new(7));
        }
        Assert.Equal(
            ["INF log0 is catching up at index 7", "INF log0 log1 is catching up at index 7"],
            File.ReadLines(Assert.Single(Directory.GetFiles(folder.Path))).Select(line => line.Split(' ', 2)[1]));
    }

    [Fact]
    public void A_file_that_cannot_be_created_is_named_as_the_user_gave_it()
    {
        using var folder = new TemporaryDirectory();
        string path = Path.Combine(folder.Path, "missing", "x");
        Assert.Equal(
            $"cannot write {path}: its folder does not exist",
            Assert.Throws<ChorusException>(() => new WholeFile(path)).Message);
    }

    [Fact]
    public void A_count_agrees_with_its_noun() => Assert.Equal<string>(
        ["0 keys", "1 key", "1 entry", "1,200 entries", "1 key is", "2 keys are"],
        [
            Plural.Of(0, "key"), Plural.Of(1UL, "key"), Plural.Grouped(1, "entry"), Plural.Grouped(1_200L, "entry"),
            Plural.Are(1, "key"), Plural.Are(2, "key"),
        ]);
}
