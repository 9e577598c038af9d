namespace Chorus.Tests.Doors;

/// <summary>What EnyimMemcachedCore sends in the text protocol, and the answers that it needs.</summary>
[Collection(DoorServers.Collection)]
public sealed class EnyimConversationTests(DoorServers servers)
{
    [Fact]
    public void Its_operations_on_keys_are_answered()
    {
        using TextLine line = servers.Memcached();
        line.Ask("set e:a 274 600 3\r\none\r\n", "STORED\r\n");
        line.Ask("add e:a 274 600 1\r\nx\r\n", "NOT_STORED\r\n");
        line.Ask("add e:b 274 3600 1\r\nb\r\n", "STORED\r\n");
        line.Ask("replace e:no 274 600 1\r\nx\r\n", "NOT_STORED\r\n");
        line.Ask("replace e:a 274 600 3\r\ntwo\r\n", "STORED\r\n");
        line.Ask("append e:a 0 0 1\r\n!\r\n", "STORED\r\n");
        line.Ask("prepend e:a 0 0 1\r\n>\r\n", "STORED\r\n");
        string version = line.Ask("gets e:a e:no e:b\r\n").Split(' ')[4];
        line.Expect(">two!\r\n");
        Assert.Matches(@"^VALUE e:b 274 1 [1-9]\d*$", line.Ask(""));
        line.Expect("b\r\nEND\r\n");
        line.Ask($"cas e:a 274 0 5 {version}\r\nthree\r\n", "STORED\r\n");
        line.Ask($"cas e:a 274 3600 4 {version}\r\nfour\r\n", "EXISTS\r\n");
        line.Ask("incr e:n 1\r\n", "NOT_FOUND\r\n");
        line.Ask("set e:n 274 600 2\r\n20\r\n", "STORED\r\n");
        line.Ask("incr e:n 5\r\n", "25\r\n");
        line.Ask("decr e:n 3\r\n", "22\r\n");
        line.Ask("delete e:n\r\n", "DELETED\r\n");
        line.Ask("delete e:n\r\n", "NOT_FOUND\r\n");
        // This is its TouchAsync.
        line.Ask("decr e:a 0\r\n", "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n");
        line.Ask("flush_all\r\n", "OK\r\n");
        line.Ask("get e:a\r\n", "END\r\n");
    }

    [Fact]
    public void Its_values_keep_the_flags_that_name_their_types()
    {
        using TextLine line = servers.Memcached();
        long tomorrow = DateTimeOffset.UtcNow.AddDays(1).ToUnixTimeSeconds();
        // A string, an int, an array of bytes, and an object in BSON.
        (int Flags, long Expiry, string Value)[] values =
        [
            (274, 600, "one"), (265, 0, "*\0\0\0"), (64082, 0, "\0\r\n\u00ff"),
            (257, tomorrow, "\u0010\0\0\0\u0002N\0\u0004\0\0\0ada\0\0"),
        ];
        foreach ((int flags, long expiry, string value) in values)
        {
            line.Ask($"set e:o {flags} {expiry} {value.Length}\r\n{value}\r\n", "STORED\r\n");
            line.Ask("get e:o\r\n", $"VALUE e:o {flags} {value.Length}\r\n{value}\r\nEND\r\n");
        }
    }

    [Fact]
    public void It_finds_all_statistics_that_it_has_names_for()
    {
        using TextLine line = servers.Memcached();
        Dictionary<string, string> stats = [];
        for (string stat = line.Ask("stats\r\n"); stat != "END"; stat = line.Ask(""))
        {
            string[] words = stat.Split(' ');
            Assert.Equal(3, words.Length);
            stats.Add(words[1], words[2]);
        }
        Assert.Equal(new Version(1, 6, 40), new Version(stats["version"]));
        string[] numbers =
        [
            "uptime", "time", "curr_items", "total_items", "curr_connections", "total_connections",
            "connection_structures", "cmd_get", "cmd_set", "get_hits", "get_misses", "bytes", "bytes_read",
            "bytes_written", "limit_maxbytes",
        ];
        Assert.All(numbers, name => Assert.Matches(@"^\d+$", stats[name]));
    }
}
