using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Client.Prompt;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Topics;

/// <summary>Client's commands for topics, against one replica that all tests share.</summary>
public sealed class TopicCommandTests(TopicCommandTests.Server server) : IClassFixture<TopicCommandTests.Server>
{
    private RunningStore Store => server.Store;

    private ProgramRun Program => Store.Program;

    [Fact]
    public void Patterns_choose_what_is_printed_and_counted()
    {
        foreach (string key in (string[])["us/ny/heat", "eu/de/heat", "eu/de/rain", "alarm/1,2", "alarm/3"])
            Store.Run("publish", "sensors", key, "-key", key);
        string[] subscribe = ["subscribe", "sensors", "-stop-at-end", "-match", "eu/*/heat"];

        Assert.Equal("eu/de/heat\nalarm/1,2\n", Store.Run([.. subscribe, "-match", "alarm/*", "-count", "2"]));
        Assert.Equal("eu/de/heat\n", Store.Run([.. subscribe, "-match", "us/*", "-last", "1"]));
        foreach (string[] more in (string[][])[["-consumer", "c"], ["-match", "eu/#"]])
            Assert.Equal(2, Store.TryRun([.. subscribe, .. more]));
    }

    [Fact]
    public void Blank_lines_are_published_with_a_note()
    {
        Assert.Equal(0, WithInput("a\n\nb\n\r\n", "publish", "blanks"));
        Assert.Equal("published 4 messages\n", Program.Out);
        Assert.Contains("empty messages (2 of 4 lines)", Program.Error, StringComparison.Ordinal);
        Assert.Equal(0, WithInput("c\n", "publish", "blanks"));
        Assert.Equal("", Program.Error);
    }

    [Fact]
    public void A_message_keeps_its_parts_and_its_value_stays_one_line_on_a_terminal()
    {
        Assert.Equal("published to partition 0 at offset 0\n", Store.Run("publish", "parts", "a\tb °"));
        Store.Run("publish", "parts", "x\n\u001b[2J\u009b", "-key", "k", "-header", "a=b=c", "-header", "d=");
        Store.Run("publish", "twice", "x", "-header", "a=1", "-header", "b=2", "-header", "a=3");
        JsonNode twice = Json("subscribe", "twice", "-from", "1h30m", "-count", "1")[0];
        Assert.Equal("""{"a":"3","b":"2"}""", twice["headers"]!.ToJsonString());
        Assert.Equal("""{"a":["1","3"]}""", twice["repeated_headers"]!.ToJsonString());
        Store.Run("publish", "parts", "ff00", "-hex");

        Program.IsOutputTerminal = true;
        int exitCode = Store.TryRun("subscribe", "parts", "-stop-at-end");
        Program.IsOutputTerminal = false;
        Assert.Equal((0, "a\tb °\nx\ufffd\ufffd[2J\ufffd\n\\xff\ufffd\n"), (exitCode, Program.Out));
        Assert.Contains("-o json", Program.Error, StringComparison.Ordinal);
        JsonNode[] all = Json("consume", "parts", "-from", "1", "-count", "2");
        Assert.Equal([1, 2], all.Select(message => (int)message["offset"]!));
        Assert.Equal(("k", "x\n\u001b[2J\u009b"), ((string)all[0]["key"]!, (string)all[0]["value"]!));
        Assert.Equal("""{"a":"b=c","d":""}""", all[0]["headers"]!.ToJsonString());
        Assert.Equal("ff00", (string)all[1]["value_hex"]!);
        Assert.Equal(
            "ff00\n", Store.Run("subscribe", "parts", "-from", (string)all[1]["time"]!, "-count", "1", "-hex"));
        Assert.Equal(3, Json("subscribe", "parts", "-from", "1h", "-stop-at-end").Length);
    }

    [Fact]
    public void A_compacted_topic_takes_tombstones_and_a_copy_keeps_them()
    {
        string[] create = ["topic", "create", "prices", "-compact", "-tombstone-age", "2d"];
        Assert.Matches(@"none +compacted[\s\S]*tombstone-age +2d", Store.Run(create));
        Store.Run(create);
        Store.Run("publish", "prices", "-key", "tea", "-tombstone");

        Refused("needs a key", "publish", "prices", "3");
        Refused("is or was compacted", "consumer", "set", "prices", "workers", "-shared");
        Assert.Equal(ExitCodes.Usage, Store.TryRun("publish", "prices", "-tombstone"));
        Assert.Equal(ExitCodes.Usage, Store.TryRun("topic", "create", "plain", "-compact-within", "1m"));
        string line = Store.Run("subscribe", "prices", "-stop-at-end", "-o", "json");
        Assert.Equal(0, WithInput(line, "publish", "prices", "-json"));
        Assert.Equal([true, true], Json("subscribe", "prices", "-stop-at-end").Select(one => (bool)one["tombstone"]!));

        Store.Run("subscribe", "prices", "-consumer", "shop", "-count", "1");
        Refused("would replace newer values", "consumer", "replay", "prices", "shop");
        Assert.Matches("tombstone-age +none", Store.Run("topic", "set", "prices", "-tombstone-age", "none"));
    }

    [Fact]
    public void Lines_keep_their_order_and_a_rerun_with_the_producer_adds_only_the_new_ones()
    {
        Store.Run("topic", "create", "spread", "-partitions", "3");
        foreach (string topic in (string[])["ordered", "spread"])
        {
            Assert.Equal(0, WithInput(Lines(0, 2_000), "publish", topic, "-producer", "p"));
            Assert.Equal(0, WithInput(Lines(0, 3_000), "publish", topic, "-producer", "p", "-o", "json"));
            Assert.Equal($$"""{"topic":"{{topic}}","published":1000,"duplicates":2000}""" + "\n", Program.Out);
        }

        Assert.Equal(Lines(0, 3_000), Store.Run("subscribe", "ordered", "-stop-at-end"));
        Assert.Equal(3_000, Store.Run("subscribe", "spread", "-stop-at-end").TrimEnd().Split('\n').Distinct().Count());
        Assert.Equal(1_000, Json("subscribe", "spread", "-stop-at-end", "-partition", "2").Length);
    }

    [Fact]
    public void A_compressed_topic_skips_repeated_lines_and_its_compression_can_be_switched_off()
    {
        Assert.EndsWith("compression  zstd\n", Store.Run("topic", "create", "packed", "-compression", "zstd"));
        Assert.Equal(0, WithInput(Lines(0, 2_000), "publish", "packed", "-producer", "p"));
        Assert.Equal(0, WithInput(Lines(0, 3_000), "publish", "packed", "-producer", "p"));

        Assert.Equal(Lines(0, 3_000), Store.Run("subscribe", "packed", "-stop-at-end"));
        Assert.Equal(ExitCodes.Failed, Store.TryRun("topic", "create", "packed", "-compression", "none"));
        Assert.Equal("zstd", (string?)Json("topic", "set", "packed", "-age", "1d")[0]["compression"]);
        Assert.Equal("none", (string?)Json("topic", "set", "packed", "-compression", "none")[0]["compression"]);
    }

    [Fact]
    public void What_subscribe_prints_is_published_with_its_keys_headers_and_times()
    {
        Store.Run("topic", "create", "source", "-partitions", "4");
        const string Input = """
            {"key_hex":"ff","value":"a\nb","producer_time_ms":7,"headers":{"id_hex":"ab","none":null},"partition":3}

            {"value_base64":"/w==","partition":3,"headers":[{"name":"a"},{"name":"b","value_hex":"ff"},{"name":"a"}]}
            """;
        Assert.Equal(0, WithInput(Input, "pub", "source", "-json"));
        JsonNode[] source = Json("sub", "source", "-stop-at-end");

        Assert.Equal(0, WithInput(Program.Out, "publish", "copy", "-json"));

        Assert.Contains("created topic copy", Program.Error, StringComparison.Ordinal);
        JsonNode[] copy = Json("subscribe", "copy", "-stop-at-end");
        long published = DateTimeOffset.Parse((string)source[1]["time"]!, null).ToUnixTimeMilliseconds();
        Assert.Equal([7, published], copy.Select(message => (long)message["producer_time_ms"]!));
        foreach (string field in (string[])["key_hex", "value", "value_hex", "headers", "header_list"])
        {
            Assert.Contains(source, message => message[field] is not null);
            Assert.Equal(source.Select(one => $"{one[field]}"), copy.Select(one => $"{one[field]}"));
        }
        Assert.Equal(0, WithInput("""{"offset":0,"headers":{"sig_hex":"ff00"}}""", "publish", "old", "-json"));
        Assert.Equal("sig", (string?)Json("sub", "old", "-stop-at-end")[0]["header_list"]![0]!["name"]);
        Assert.Equal(2, WithInput("{}\n\n{\"id\":2}\n", "publish", "copy", "-json"));
        Assert.Matches("^error: line 3 is not a message.* line 3 is the first", Program.Error);
    }

    [Fact]
    public void A_file_is_one_message_and_lines_may_have_keys()
    {
        File.WriteAllBytes(Path.Combine(Program.Folder, "blob"), [0xEF, 0xBB, 0xBF, 10, 0]);
        File.WriteAllBytes(Path.Combine(Program.Folder, "huge"), new byte[2 << 20]);

        Store.Run("publish", "files", "-file", "blob");
        Assert.Equal(0, WithInput("a\t1\t2\r\n\nb\t\n", "publish", "files", "-key-separator", @"\t"));

        Assert.Empty(Program.Error);
        Assert.Equal(
            [" efbbbf0a00", "61 310932", "62 "],
            Json("subscribe", "files", "-stop-at-end", "-hex").Select(one => $"{one["key"]} {one["value"]}"));
        Assert.Equal(2, WithInput("no key\n", "publish", "files", "-key-separator", "="));
        Assert.Equal(2, Store.TryRun("publish", "files", "value", "-file", "blob"));
        Refused("exceeds the limit", "publish", "files", "-file", "huge");
    }

    [Fact]
    public void The_last_messages_are_the_newest_of_all_partitions_and_several_topics_share_a_count()
    {
        Store.Run("topic", "create", "wide", "-partitions", "3");
        foreach ((int number, int partition) in ((int[])[0, 1, 1, 2, 0, 2]).Index())
            Store.Run("publish", "wide", $"{number}", "-partition", $"{partition}");
        Assert.Equal(0, WithInput(Lines(0, 2), "publish", "narrow"));

        Assert.Equal(
            ["narrow\t0", "narrow\t1", "wide\t3", "wide\t4", "wide\t5"],
            Store.Run("subscribe", "wide", "narrow", "-last", "3", "-count", "5").TrimEnd().Split('\n').Order());
        Assert.Equal("2\n", Store.Run("subscribe", "wide", "-last", "1", "-partition", "1", "-stop-at-end"));
        JsonNode[] first = Json("subscribe", "wide", "narrow", "-consumer", "c", "-count", "3");
        JsonNode[] rest = Json("subscribe", "wide", "narrow", "-consumer", "c", "-stop-at-end");
        Assert.Equal(8, first.Concat(rest).Select(one => $"{one["topic"]} {one["value"]}").Distinct().Count());
        Assert.Equal((3, 5), (first.Length, rest.Length));
        Refused("no topic absent", "subscribe", "wide", "absent", "-stop-at-end");
    }

    [Theory]
    [InlineData("created topic said1", "publish", "said1", "x")]
    [InlineData("created topic said2", "txn", "publish said2 x")]
    [InlineData("created consumer a", "subscribe", "said", "-consumer", "a", "-stop-at-end")]
    [InlineData("created consumer b", "consumer", "reset", "said", "b", "-to", "end")]
    public void A_command_says_once_what_it_has_created(string note, params string[] args)
    {
        Store.Run("topic", "create", "said");

        Store.Run(args);
        Assert.Contains(note, Program.Error, StringComparison.Ordinal);
        Store.Run(args);
        Assert.Empty(Program.Error);
    }

    [Fact]
    public void The_words_of_other_tools_work_or_lead_to_the_right_one()
    {
        Store.Run("topic", "create", "words");

        Assert.Equal(Store.Run("topic", "show", "words"), Store.Run("topic", "describe", "words"));
        Assert.Equal(Store.Run("topic", "list", "words"), Store.Run("topic", "ls", "words"));
        Assert.Equal(2, Program.Run("describe", "words"));
        Assert.Contains("did you mean 'topic describe'", Program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_failure_names_the_line_and_the_producer_with_which_to_continue()
    {
        Assert.Equal(1, WithInput($"a\nb\n{new string('x', 3 << 20)}\nd\n", "publish", "stops"));
        Assert.Matches("exceeds the limit .*; line 3 is the first that may be missing", Program.Error);
        string producer = Program.Error.Split("-producer ")[1].Split(' ')[0];
        Assert.Equal("a\nb\n", Store.Run("subscribe", "stops", "-stop-at-end"));

        Assert.Equal(0, WithInput("a\nb\nc\nd\n", "publish", "stops", "-producer", producer));

        Assert.Equal("a\nb\nc\nd\n", Store.Run("subscribe", "stops", "-stop-at-end"));
        Assert.Equal(1, WithInput("e\n", "publish", "stops", "-partition", "1"));
        Assert.Matches("^error: topic stops has no partition 1", Program.Error);
    }

    [Fact]
    public void A_lower_size_keeps_the_newest_messages_of_files_that_are_larger_than_it()
    {
        string lines = string.Concat(Enumerable.Range(0, 30).Select(i => $"{i}\n".PadLeft(100_001)));
        foreach (string line in lines.TrimEnd().Split('\n'))
            Store.Run("publish", "lowered", line);

        Store.Run("topic", "set", "lowered", "-size", "2M");

        Waiting.Until(() => (int)Json("topic", "show", "lowered")[0]["messages"]! < 30, "the leader has trimmed");
        Assert.Equal(lines[(9 * 100_001)..], Store.Run("subscribe", "lowered", "-stop-at-end"));
    }

    [Fact]
    public void Trimmed_messages_are_no_lag_and_a_skipped_gap_stays_behind_the_consumer()
    {
        Assert.Equal(0, WithInput(Lines(0, 3), "publish", "outrun"));
        Store.Run("consumer", "reset", "outrun", "c", "-to", "1");

        Store.Run("topic", "trim", "outrun", "-before", "2");
        JsonNode consumer = Json("consumer", "list", "outrun")[0];
        Assert.Equal((1, 1), ((int)consumer["lag"]!, (int)consumer["partitions"]![0]!["lag"]!));
        Store.Run("topic", "trim", "outrun", "-before", "end");
        JsonNode part = Json("topic", "show", "outrun")[0]["consumers"]![0]!;
        Assert.Equal(((int)part["partitions"]![0]!["end"]! - (int)part["partitions"]![0]!["offset"]!, 0),
            ((int)part["lag"]!, (int)part["readable_lag"]!));
        Assert.Equal(1, Store.TryRun("subscribe", "outrun", "-consumer", "c", "-stop-at-end"));

        Store.Run("subscribe", "outrun", "-consumer", "c", "-stop-at-end", "-skip-gaps");

        Assert.Equal("", Store.Run("subscribe", "outrun", "-consumer", "c", "-stop-at-end"));
        Assert.Equal(0, (int)Json("consumer", "list", "outrun")[0]["lag"]!);
    }

    [Fact]
    public void A_byte_order_mark_is_no_part_of_the_first_message()
    {
        Assert.Equal(0, WithInput("\uFEFFa\r\n", "publish", "marked"));

        Assert.Equal("61\n", Store.Run("subscribe", "marked", "-stop-at-end", "-hex"));
    }

    [Theory]
    [InlineData("a\r\n\nb", "a||b")]
    [InlineData("\n", "")]
    [InlineData("12345678\r\n\r1\n", "12345678|\r1")]
    public void Input_is_split_at_line_ends(string input, string expected)
    {
        var lines = new InputLines(new MemoryStream(Encoding.UTF8.GetBytes(input)), 8);

        Assert.Equal(expected.Split('|'), lines.Read().Concat(lines.Read()).Select(Encoding.UTF8.GetString));
        Assert.Empty(lines.Read());
    }

    [Fact]
    public void A_consumer_commits_what_it_has_printed_and_a_gap_names_the_fix()
    {
        WithInput(Lines(0, 10), "publish", "work");
        string[] consume = ["subscribe", "work", "-consumer", "c"];

        Assert.Equal(Lines(1, 2), Store.Run([.. consume, "-from", "1", "-count", "2"]));
        Assert.Equal(Lines(3, 2), Store.Run([.. consume, "-from", "1", "-count", "2"]));
        Assert.Matches(@"work +c +0 +5 +10 +5 +-", Store.Run("consumer", "list"));
        Assert.Matches(@"work +c +0 +5 +10 +5 +-", Store.Run("consumer", "describe", "work", "c"));
        Refused("topic work has no consumer d", "consumer", "describe", "work", "d");
        Store.Run("topic", "trim", "work", "-before", "7");
        Refused("-skip-gaps, or run Client consumer reset work c", consume);
        Refused("messages 0 to 6 .* -from start", "subscribe", "work", "-from", "0");
        Assert.Equal(Lines(7, 3), Store.Run([.. consume, "-skip-gaps", "-stop-at-end"]));
        Assert.Contains("messages 5 to 6", Program.Error, StringComparison.Ordinal);
        Assert.Equal("", Store.Run([.. consume, "-stop-at-end"]));
        Assert.Equal(3, (int)Json("consumer", "reset", "work", "c", "-to", "start")[0]["lag"]!);
        Assert.True((bool)Json("consumer", "delete", "work", "c")[0]["existed"]!);
        Assert.Empty(Json("consumer", "list", "work"));
    }

    [Fact]
    public void Topics_are_created_changed_and_deleted()
    {
        string[] create = ["topic", "create", "managed", "-partitions", "2", "-age", "36h", "-until-consumed"];
        Assert.Matches(@"managed +2 +0 +0 B +1.0 GiB +until consumed", Store.Run(create));
        Store.Run(create);
        Refused("other settings", "topic", "create", "managed", "-partitions", "3");

        Assert.Contains("until consumed", Store.Run("topic", "set", "managed", "-size", "100000T"));
        Assert.Contains("leader's disk has", Program.Error, StringComparison.Ordinal);
        Store.Run("topic", "set", "managed", "-size", "none", "-until-consumed=false");

        Assert.Matches(@"managed +2 +0 +0 B +none +36h", Store.Run("topic", "list", "man"));
        Assert.Equal("OK\n", Store.Run("topic", "delete", "managed"));
        Refused("no topic managed", "topic", "show", "managed");
        Refused("no topic managed", "subscribe", "managed", "-stop-at-end");
    }

    [Theory]
    [InlineData("publish", "bad name", "v")]
    [InlineData("publish", "t", "v", "-header", "nameless")]
    [InlineData("subscribe", "t", "-from", "yesterday")]
    [InlineData("subscribe", "t", "-from", "99999999999d")]
    [InlineData("subscribe", "t", "-consumer", "c", "-partition", "0")]
    [InlineData("topic", "create", "t", "-age", "7")]
    [InlineData("topic", "create", "t", "-size", "1K")]
    [InlineData("topic", "create", "t", "-compression", "gzip")]
    [InlineData("topic", "set", "t")]
    [InlineData("topic", "trim", "t")]
    [InlineData("consumer", "reset", "t", "c")]
    [InlineData("txn", "publish t two words")]
    [InlineData("txn", "commit t c 1")]
    [InlineData("txn", "publish t v", "exists(a)")]
    public void A_wrong_command_line_is_a_usage_error(params string[] args) =>
        Assert.Equal(ExitCodes.Usage, Store.TryRun(args));

    [Fact]
    public void A_transaction_writes_publishes_and_commits_together_and_watchers_see_its_keys()
    {
        Store.Run("topic", "create", "in", "-partitions", "2");
        Store.Run("publish", "in", "7", "-partition", "1");
        Store.Run("consumer", "reset", "in", "c", "-to", "start");
        string[] steps = ["publish out 7 -key k", "commit in c 0 1 -partition 1"];

        Refused("'paid/7' does not exist", ["txn", "exists(paid/7)", .. steps]);
        JsonNode done = Json(["txn", "missing(paid/7)", "get other", "set paid/7 yes", .. steps])[0];
        Refused("nothing was changed: .* offset 1, not at 0", ["txn", "set paid/7 twice", .. steps]);
        Store.Run("txn", "set paid/8 yes", "publish out 8");
        Store.Run("txn", "publish out 9");

        Assert.Equal("""[{"topic":"out","partition":0,"offset":0}]""", done["published"]!.ToJsonString());
        Assert.Equal("7\n8\n9\n", Store.Run("subscribe", "out", "-stop-at-end"));
        Assert.Matches(
            @"^\d+ \w+ paid/7 yes\n\d+ \w+ paid/8 yes\n$", Store.Run("watch", "paid/", "-from", "1", "-count", "2"));
    }

    [Fact]
    public async Task The_REPL_publishes_reads_and_completes_topics()
    {
        const string Input = """
            publish typed "a b" -key k
            consumer list missing
            txn
            publish typed c
            commit
            subscribe typed -from 0
            """;

        Assert.Equal(1, WithInput(Input, "repl"));

        Assert.Equal("published to partition 0 at offset 0\nOK\na b\nc\n", Program.Out);
        TimeSpan patience = TimeSpan.FromSeconds(30);
        await using ClusterAccess cluster =
            ClusterAccess.Connect([Store.Home.ClientAddress], patience, false, false, default, default);
        Completion completion =
            await new Completer(cluster, new KeyText(hex: false), patience).CompleteAsync("subscribe ty", []);
        Assert.Equal("subscribe typed ", completion.Text);
    }

    [Fact]
    public void The_unit_of_a_delay_is_taken_for_the_message_only_with_a_warning()
    {
        Assert.Equal(0, WithInput("x\n", "publish", "units", "-after", "5", "minutes"));
        Assert.Contains("-after '5 minutes'", Program.Error, StringComparison.Ordinal);
        Store.Run("publish", "units", "minutes", "-after", "5");
        Assert.Equal(0, WithInput("x\n", "publish", "units", "-after", "5 minutes", "-file", "-"));
        Assert.Equal(0, WithInput("x\n", "publish", "units", "-after", "1h", "1 hour"));
        Assert.Equal(0, WithInput("x\n", "publish", "units", "-after", "24h", "24h"));
    }

    [Fact]
    public void Lines_that_end_with_a_bare_carriage_return_get_a_note()
    {
        Assert.Equal(0, WithInput("a\rb\r", "publish", "returns"));
        Assert.Contains("carriage return", Program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void An_array_is_named_as_such()
    {
        Assert.Equal(ExitCodes.Usage, WithInput("[\n{}\n]\n", "publish", "array", "-json"));
        Assert.Contains("begins a JSON array", Program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Dead_letters_are_replayed_once_as_they_were_published()
    {
        Store.Run("topic", "create", "mails", "-partitions", "2");
        Store.Run("consumer", "reset", "mails", "send", "-to", "start");
        Assert.Equal("replayed 0 dead letters to mails\n", Store.Run("consumer", "replay", "mails", "send"));
        Refused("has no consumer typo", "consumer", "replay", "mails", "typo");
        string[] dead = ["publish", "{mails}.send.dead"];
        Assert.Equal(0, WithInput(Lines(0, 250), [.. dead, "-header", "own=1", .. LetterHeaders("mails", "send")]));
        Store.Run("consumer", "reset", "mails", "audit", "-to", "start");

        Refused("other consumers .* audit", "consumer", "replay", "mails", "send");
        Assert.Equal(250, (int)Json("consumer", "replay", "mails", "send", "-all")[0]["replayed"]!);
        Assert.Equal(0, (int)Json("consumer", "replay", "mails", "send", "-all")[0]["replayed"]!);
        Store.Run([.. dead, "late", .. LetterHeaders("mails", "send")]);
        Assert.Equal(
            "replayed 1 dead letter to again\n", Store.Run("consumer", "replay", "mails", "send", "-to", "again"));

        Assert.Equal(Lines(0, 250), Store.Run("subscribe", "mails", "-stop-at-end", "-partition", "1"));
        JsonNode first = Json("subscribe", "mails", "-from", "start", "-count", "1")[0];
        Assert.Equal("""{"own":"1"}""", first["headers"]!.ToJsonString());
    }

    [Fact]
    public async Task A_replay_leaves_the_letters_of_other_consumers_and_joins_the_halves_of_a_large_one()
    {
        Store.Run("topic", "create", "letters", "-until-consumed");
        Store.Run("topic", "create", "bills");
        Store.Run(["publish", "letters", "theirs", .. LetterHeaders("bills", "b")]);
        string large = new('x', (1 << 20) - 16);
        var cause = new PublishOptions
        {
            Headers = LetterHeaders("bills", "a").Where(word => word != "-header").Select(word => word.Split('='))
                .ToDictionary(pair => pair[0], pair => pair[1]),
        };
        await using var store = new KeyValueStore(Waiting.PatientOptions(Store.Home.ClientAddress));
        await store.TryCommitAsync(
            new KeyValueTransaction().Publish<string>("letters", null, cause).Publish("letters", large));

        Store.Run("consumer", "replay", "bills", "a", "-dead-letters", "letters");
        Store.Run("consumer", "replay", "bills", "b", "-dead-letters", "letters");

        Assert.Equal($"{large}\ntheirs\n", Store.Run("subscribe", "bills", "-stop-at-end"));
    }

    [Fact]
    public void In_a_sharded_store_letters_are_replayed_within_their_slot()
    {
        using var sharded = new RunningStore();
        sharded.Init();
        sharded.Join("b");
        sharded.Wait();
        string topic = ShardedTopicTests.TopicIn(1023);
        string[] replay = ["consumer", "replay", topic, "c"];
        sharded.Run("topic", "create", topic);
        sharded.Run(["publish", $"{{{topic}}}.c.dead", "first", .. LetterHeaders(topic, "c")]);

        Assert.Equal(ExitCodes.Failed, sharded.TryRun([.. replay, "-to", ShardedTopicTests.TopicIn(0)]));
        Assert.Contains("needs the same {tag}", sharded.Program.Error, StringComparison.Ordinal);
        Assert.Equal($"replayed 1 dead letter to {topic}\n", sharded.Run(replay));
        Assert.Equal("first\n", sharded.Run("subscribe", topic, "-from", "start", "-stop-at-end"));
    }

    [Fact]
    public async Task A_consumer_beyond_the_limit_is_not_announced_as_created()
    {
        Store.Run("publish", "popular", "x");
        Store.Run("subscribe", "popular", "-consumer", "first", "-stop-at-end");
        Assert.Contains("created consumer first", Program.Error, StringComparison.Ordinal);
        await using var store = new KeyValueStore(Waiting.PatientOptions(Store.Home.ClientAddress));
        await Task.WhenAll(Enumerable.Range(1, Common.Protocol.TopicLimits.ConsumersMax - 1)
            .Select(i => store.Topic("popular").ResetConsumerAsync($"c{i}", TopicPosition.Beginning).AsTask()));

        Refused("a topic can have", "subscribe", "popular", "-consumer", "late", "-stop-at-end");

        Assert.DoesNotContain("created consumer", Program.Error, StringComparison.Ordinal);
        Store.Run("topic", "delete", "popular");
    }

    private static string[] LetterHeaders(string topic, string consumer) =>
    [
        "-header", "chorus-error=no", "-header", $"chorus-topic={topic}", "-header", $"chorus-consumer={consumer}",
        "-header", "chorus-partition=1", "-header", "chorus-offset=7",
    ];

    private static string Lines(int first, int count) =>
        string.Concat(Enumerable.Range(first, count).Select(number => $"{number}\n"));

    private int WithInput(string input, params string[] args) =>
        Program.RunWithInput(input, [.. args, "-servers", Store.Home.ClientAddress, "-timeout", "30"]);

    private JsonNode[] Json(params string[] args) =>
    [
        .. Store.Run([.. args, "-o", "json"]).Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => JsonNode.Parse(line)!),
    ];

    private void Refused(string cause, params string[] args)
    {
        Assert.Equal(ExitCodes.Failed, Store.TryRun(args));
        Assert.Matches(cause, Program.Error);
    }

    public sealed class Server : IDisposable
    {
        internal RunningStore Store { get; } = new();

        public void Dispose() => Store.Dispose();
    }
}
