using System.Diagnostics;
using System.Globalization;
using System.Text;

namespace Chorus.Tests.Doors;

/// <summary>The memcached port says what memcached says.</summary>
[Collection(DoorServers.Collection)]
public sealed class MemcachedTests(DoorServers servers)
{
    [Fact]
    public void Classic_commands_are_answered_as_memcached_answers_them()
    {
        using TextLine line = servers.Memcached();
        line.Ask("set a 5 0 3\r\none\r\n", "STORED\r\n");
        line.Ask("get a\r\n", "VALUE a 5 3\r\none\r\nEND\r\n");
        line.Ask("get missing a  a\n", "VALUE a 5 3\r\none\r\nVALUE a 5 3\r\none\r\nEND\r\n");
        line.Ask("add a 0 0 1\r\nx\r\n", "NOT_STORED\r\n");
        line.Ask("replace b 0 0 1\r\nx\r\n", "NOT_STORED\r\n");
        line.Ask("append b 0 0 1\r\nx\r\n", "NOT_STORED\r\n");
        line.Ask("append a 9 9 1\r\n!\r\n", "STORED\r\n");
        line.Ask("prepend a 9 9 1\r\n>\r\n", "STORED\r\n");
        line.Ask("get a\r\n", "VALUE a 5 5\r\n>one!\r\nEND\r\n");
        line.Ask("delete a\r\n", "DELETED\r\n");
        line.Ask("delete a 0\r\n", "NOT_FOUND\r\n");
        line.Ask("incr n 1\r\n", "NOT_FOUND\r\n");
        line.Ask("set n 0 0 2\r\n10\r\n", "STORED\r\n");
        line.Ask("decr n 1\r\n", "9\r\n");
        line.Ask("decr n 100\r\n", "0\r\n");
        line.Ask("incr n 18446744073709551615\r\n", "18446744073709551615\r\n");
        line.Ask("incr n 2\r\n", "1\r\n");
        line.Ask("touch n 100\r\n", "TOUCHED\r\n");
        line.Ask("touch missing 100\r\n", "NOT_FOUND\r\n");
        line.Ask("gat 0 n\r\n", "VALUE n 0 1\r\n1\r\nEND\r\n");
        line.Ask("verbosity 1\r\n", "OK\r\n");
        line.Ask("version\r\n", "VERSION 1.6.40 chorus\r\n");
        line.Send("quit\r\n");
        line.ExpectEnd();
    }

    [Fact]
    public void A_value_is_replaced_only_while_it_has_the_version_that_was_read()
    {
        using TextLine line = servers.Memcached();
        line.Ask("cas v 0 0 1 1\r\nx\r\n", "NOT_FOUND\r\n");
        line.Ask("set v 0 0 1\r\n1\r\n", "STORED\r\n");
        string version = line.Ask("gets v\r\n").Split(' ')[4];
        line.Expect("1\r\nEND\r\n");
        line.Ask("touch v 0\r\n", "TOUCHED\r\n");
        line.Ask($"cas v 0 0 1 {version}\r\n2\r\n", "STORED\r\n");
        line.Ask($"cas v 0 0 1 {version}\r\n3\r\n", "EXISTS\r\n");
        line.Ask("cas v 0 0 1 0\r\n3\r\n", "EXISTS\r\n");
        line.Ask("get v\r\n", "VALUE v 0 1\r\n2\r\nEND\r\n");
    }

    [Fact]
    public void What_is_wrong_is_told_and_what_follows_is_understood()
    {
        using TextLine line = servers.Memcached();
        const string BadFormat = "CLIENT_ERROR bad command line format\r\n";
        line.Ask("nonsense\r\n", "ERROR\r\n");
        line.Ask("\r\n", BadFormat);
        line.Ask("get\r\n", "ERROR\r\n");
        line.Ask("set k 0 0\r\n", BadFormat);
        line.Ask("set k 0 0 -1\r\n", BadFormat);
        line.Ask("set k x 0 2\r\nab\r\n", BadFormat);
        line.Ask($"set {new string('k', 251)} 0 0 2\r\nab\r\n", BadFormat);
        line.Ask($"set {new string('k', 250)} 0 0 2\r\nab\r\n", "STORED\r\n");
        line.Ask("set k 0 0 2\r\nabcdmn\r\n", "CLIENT_ERROR bad data chunk\r\nMN\r\n");
        line.Ask("incr k x\r\n", "CLIENT_ERROR invalid numeric delta argument\r\n");
        line.Ask("set k 0 0 1\r\nx\r\n", "STORED\r\n");
        line.Ask("incr k 1\r\n", "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n");
        line.Ask("touch k x\r\n", "CLIENT_ERROR invalid exptime argument\r\n");
        line.Ask($"set k 0 0 1048577\r\n{new string('x', 1048577)}\r\n", "SERVER_ERROR object too large for cache\r\n");
        line.Ask("get k\r\n", "VALUE k 0 1\r\nx\r\nEND\r\n");
        line.Ask("stats noreply\r\n", "ERROR\r\n");
        line.Send("GET / HTTP/1.1\r\n");
        line.ExpectEnd();
        using TextLine endless = servers.Memcached();
        endless.Send(new string('x', 3_000));
        endless.ExpectEnd();
    }

    [Fact]
    public void Requests_that_come_at_once_or_in_pieces_take_effect_in_their_order()
    {
        using TextLine line = servers.Memcached();
        var all = new StringBuilder();
        for (int i = 0; i < 50; i++)
            all.Append(CultureInfo.InvariantCulture, $"set o 0 0 2 noreply\r\n{i:d2}\r\nget o\r\n");
        line.Send(all.ToString());
        for (int i = 0; i < 50; i++)
            line.Expect($"VALUE o 0 2\r\n{i:d2}\r\nEND\r\n");
        foreach (char letter in "set o 1 0 3\r\nx\r\n\r\n")
            line.Send(letter.ToString());
        line.Expect("STORED\r\n");
        line.Ask("get o\r\n", "VALUE o 1 3\r\nx\r\n\r\nEND\r\n");
    }

    [Fact]
    public async Task A_value_expires()
    {
        using TextLine line = servers.Memcached();
        line.Ask("set past 0 -1 1\r\nx\r\n", "STORED\r\n");
        line.Ask("add past 0 2678400 0\r\n\r\n", "STORED\r\n");
        line.Ask("get past\r\n", "END\r\n");
        Waiting.Until(
            () =>
            {
                long start = Stopwatch.GetTimestamp();
                line.Ask("set soon 0 1 1\r\nx\r\n", "STORED\r\n");
                string answer = line.Ask("get soon\r\n");
                // A machine that stalls may let its second pass before the read.
                if (answer == "END" && Stopwatch.GetElapsedTime(start).TotalSeconds > 0.9)
                    return false;
                Assert.Equal("VALUE soon 0 1", answer);
                line.Expect("x\r\nEND\r\n");
                return true;
            },
            "the value is read within its lifetime");
        await Waiting.UntilAsync(
            () => Task.FromResult(line.Ask("mg soon\r\n") == "EN"), "the value has expired without another write");
    }

    [Fact]
    public void Meta_commands_are_answered_as_memcached_answers_them()
    {
        using TextLine line = servers.Memcached();
        line.Ask("mg m v\r\n", "EN\r\n");
        line.Ask("ms m 2 F7 T100\r\nab\r\n", "HD\r\n");
        line.Ask("mg m s v f k O12\r\n", "VA 2 s2 f7 km O12\r\nab\r\n");
        line.Ask("mg m\r\n", "HD\r\n");
        line.Ask("mg bQ== b k v\r\n", "VA 2 kbQ== b\r\nab\r\n");
        line.Ask("ms m 1 ME\r\nx\r\n", "NS\r\n");
        line.Ask("ms m 1 MA\r\nc\r\n", "HD\r\n");
        line.Ask("ms m 1 C1 c\r\nc\r\n", "EX c0\r\n");
        line.Ask("mg none q v\r\nmg m q v\r\nmn\r\n", "VA 3\r\nabc\r\nMN\r\n");
        line.Ask("md m q\r\nmd m\r\nmn\r\n", "NF\r\nMN\r\n");
        line.Ask("ma c\r\n", "NF\r\n");
        line.Ask("ma c N0 J5 v\r\n", "VA 1\r\n5\r\n");
        line.Ask("ma c D2 v\r\n", "VA 1\r\n7\r\n");
        line.Ask("ma c MD D9 v\r\n", "VA 1\r\n0\r\n");
        line.Ask("mg c y\r\n", "CLIENT_ERROR invalid flag\r\n");
        line.Ask("mg c v v\r\n", "CLIENT_ERROR duplicate flag\r\n");
        line.Ask("ms c 1 Tx\r\nx\r\n", "CLIENT_ERROR bad token in command line format\r\n");
        line.Ask("ms c 1 MX\r\nx\r\n", "CLIENT_ERROR invalid mode for ms M token\r\n");
        Assert.StartsWith("ME c exp=-1 la=0 cas=", line.Ask("me c\r\n"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_read_tells_whether_its_value_was_read_before()
    {
        using TextLine line = servers.Memcached();
        line.Ask("ms seen 1 T0\r\nx\r\nmg seen h u\r\n", "HD\r\nHD h0\r\n");
        // The flags of every read of meta-memcache.
        line.Ask("mg seen f v t l h\r\n", "VA 1 f0 t-1 l0 h0\r\nx\r\n");
        line.Ask("mg seen h\r\n", "HD h1\r\n");
        line.Ask("ms seen 1\r\ny\r\nmg seen h u\r\n", "HD\r\nHD h0\r\n");
        line.Ask("get seen\r\nmg seen h\r\n", "VALUE seen 0 1\r\ny\r\nEND\r\nHD h1\r\n");
    }

    [Theory]
    [InlineData("ms K 1 F3|x|md K x|mg K v f|md K x C1|", "HD|HD|VA 0 f0||EX|")]
    [InlineData("md K x|mg K|", "NF|EN|")]
    [InlineData("ms K 1|x|md K T5|mg K|", "HD|HD|EN|")]
    [InlineData("ms K 2 s|ab|ms K 1 MA s|c|ms K 1 ME c O1|x|", "HD s2|HD s3|NS c0 O1|")]
    [InlineData("ms K 1 MA C1|x|ms K 1 ME C1|x|", "NS|HD|")]
    [InlineData("ms K 1 F4294967296|x|", "CLIENT_ERROR bad token in command line format|")]
    [InlineData("ma K c|ma K C1 N0 J4 v|ma K C0 v|ma K C1|", "NF|VA 1|4|VA 1|5|EX|")]
    [InlineData("mg gr\u00c3\u00bcn k O\u00ff|", "EN kgr\u00c3\u00bcn O\u00ff|")]
    [InlineData("set K 0 0 1|x|gat -1 K|get K|", "STORED|VALUE K 0 1|x|END|END|")]
    [InlineData("ms K 1|x|mg K t T500|mg K T900 t|mg K T-1 v|mg K|", "HD|HD t-1|HD t900|VA 1|x|EN|")]
    [InlineData("get K HTTP/2|", "END|")]
    [InlineData("set K 0 0 2000000|", "SERVER_ERROR object too large for cache|")]
    [InlineData("set K 0 0 1|x|flush_all 2592001|get K|", "STORED|OK|END|")]
    [InlineData("mg K N9|mg K|",
        "CLIENT_ERROR invalid flag N: Chorus keeps no stale or win tokens. Leave it out, or lock with add|EN|")]
    [InlineData("ms K 1 E9|x|mg K|", "CLIENT_ERROR invalid flag E: Chorus chooses all versions. Leave it out|EN|")]
    public void Rare_requests_are_answered_exactly(string requests, string answers)
    {
        string key = $" {Guid.NewGuid():n}";
        string Lines(string text) => text.Replace(" K", key).Replace("|", "\r\n");
        using TextLine line = servers.Memcached();
        line.Ask(Lines(requests), Lines(answers));
    }

    [Fact]
    public async Task The_time_that_a_value_has_left_falls_while_nobody_writes()
    {
        using TextLine line = servers.Memcached();
        line.Ask("ms falls 1 T1000\r\nx\r\n", "HD\r\n");
        await Waiting.UntilAsync(
            () => Task.FromResult(line.Ask("mg falls t\r\n").StartsWith("HD t9")), "less time is left");
    }

    [Fact]
    public void A_client_that_cannot_be_told_of_a_failure_loses_its_connection()
    {
        using TextLine quiet = servers.Memcached(), binary = servers.Memcached();
        quiet.Send($"set lost 0 0 1048577 noreply\r\n{new string('x', 1048577)}\r\nmn\r\n");
        quiet.ExpectEnd();
        binary.Send("\u0080\u000b".PadRight(24, '\0'));
        binary.ExpectEnd();
    }

    [Fact]
    public void Statistics_count_the_keys_and_can_be_reset()
    {
        using TextLine line = servers.Memcached();
        line.Ask("flush_all\r\nms one 0\r\n\r\nstats reset\r\nmg one\r\n", "OK\r\nHD\r\nRESET\r\nHD\r\n");
        List<string> stats = [line.Ask("stats\r\n")];
        while (stats[^1].StartsWith("STAT "))
            stats.Add(line.Ask(""));
        Assert.Contains("STAT curr_items 1", stats);
        Assert.Contains("STAT cmd_get 1", stats);
    }

    [Theory]
    [InlineData("set")]
    [InlineData("get")]
    [InlineData("mget")]
    [Trait("Needs", "memcached-clients")]
    public void Memslap_runs_its_load(string test)
    {
        (int code, string output) = Run(
            "memcslap", "-s", $"127.0.0.1:{servers.MemcachedPort}", "-t", test, "-c", "2", "-e", "20");
        Assert.True(code == 0, output);
        Assert.Matches($"Time to {test} +40 keys by +2 threads", output);
    }

    [Fact]
    [Trait("Needs", "memcached-clients")]
    public void The_tools_of_libmemcached_find_nothing_wrong()
    {
        (int code, string output) = Run(
            "memccapable", "-a", "-t", "10", "-h", "127.0.0.1", "-p", $"{servers.MemcachedPort}");
        Assert.True(code == 0 && !output.Contains("FAIL", StringComparison.Ordinal), output);
        Assert.Contains("ascii prepend noreply", output, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Needs", "memcached-clients")]
    public void Pymemcache_works_as_it_is()
    {
        const string Program = """
            import sys
            from pymemcache.client.base import Client
            c = Client(('127.0.0.1', int(sys.argv[1])))
            assert c.set('py', 'one')
            assert c.get('py') == b'one'
            assert c.set_many({'py1': '1', 'py2': '2'}) == []
            assert c.get_many(['py1', 'py2', 'py3']) == {'py1': b'1', 'py2': b'2'}
            value, version = c.gets('py')
            assert c.cas('py', 'two', version, noreply=False) is True
            assert c.cas('py', 'three', version, noreply=False) is False
            assert c.incr('py1', 41) == 42
            assert c.add('py', 'x', noreply=False) is False
            assert c.append('py', '!', noreply=False) and c.get('py') == b'two!'
            assert c.delete('py', noreply=False) and c.get('py') is None
            assert c.touch('py1', 100, noreply=False)
            assert b'pid' in c.stats()
            """;
        (int code, string output) = Run("/usr/bin/python3", "-c", Program, $"{servers.MemcachedPort}");
        Assert.True(code == 0, output);
    }

    private static (int Code, string Output) Run(string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process process = Process.Start(start)!;
        Task<string> errors = process.StandardError.ReadToEndAsync();
        string output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        return (process.ExitCode, output + errors.Result);
    }
}
