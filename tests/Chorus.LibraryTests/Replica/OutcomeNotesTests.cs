using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;
using static Chorus.Tests.Replica.SessionWorld;

namespace Chorus.Tests.Replica;

/// <summary>The log tells whoever follows it what came of commands whose effect depends on the state.</summary>
public sealed class OutcomeNotesTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_log_says_which_conditions_held_and_what_the_sums_are(bool onThread)
    {
        using var world = new SessionWorld(onThread: onThread);
        ulong session = world.Open();
        world.Ask(Write(session, 1, Set("text", "t")));
        Assert.Equal(Code.ConditionFailed, world.Ask(Write(session, 2, Increment("text"))).Code);
        world.Ask(Write(session, 3, Increment("n", -5)));
        world.Ask(Write(session, 3, Increment("n", -5)));
        world.Ask(new Request { Write = Swap("text", "other", "never") });
        world.Ask(new Request { Write = Swap("text", "t", "") });
        world.Ask(new Request { Write = Swap("new", null, "one") });
        world.Ask(new Request { Write = Swap("new", null, "two") });
        world.RunUntil(() => Changes(world).Count == 4);
        Assert.Equal(["text=t", "n=-5", "text=", "new=one"], Changes(world));
    }

    [Fact]
    public void Outcomes_travel_with_the_next_commands_and_soon_where_none_come()
    {
        using var world = new SessionWorld();
        LogIndex before = world.Log.LastIndex;
        for (int i = 0; i < 50; i++)
            world.Ask(new Request { Write = Increment("n") });
        world.Run(20);
        ulong written = world.Log.LastIndex - before;
        Assert.InRange(written, 51u, 101u);
        world.Run(1_000);
        Assert.Equal(written, world.Log.LastIndex - before);
        for (int i = 0; i < 10; i++)
            world.Ask(new Request { Write = Set("n", "1") });
        world.Run(20);
        Assert.Equal(written + 10, world.Log.LastIndex - before);
    }

    [Fact]
    public void Many_outcomes_at_once_fit_into_the_records_that_a_log_takes()
    {
        const int count = 2_000;
        using var world = new SessionWorld(snapshots: new SnapshotOptions());
        var frame = new Requests();
        for (ulong id = 1; id <= count; id++)
            frame.Requests_.Add(new Request { Id = 10_000 + id, Write = Increment("n") });
        world.SendFrame(frame.ToByteArray());
        world.RunUntil(() => world.Answer(10_000 + count) is not null);
        world.RunUntil(() => Changes(world).Count == count);
        Assert.Equal($"{count}", world.Value("n"));
    }

    [Fact]
    public void Who_leads_next_tells_what_the_one_before_has_not()
    {
        using var world = new SessionWorld();
        world.Ask(new Request { Write = Set("m", "1") });
        world.Ask(new Request { Write = Increment("n", 3) });
        Assert.Equal(["m=1"], Changes(world));
        world.Restart();
        world.RunUntil(() => Changes(world).Count == 2);
        Assert.Equal(["m=1", "n=3"], Changes(world));
    }

    private static ByteString Swap(string key, string? expected, string value) =>
        ByteString.CopyFrom(KvClient.EncodeCompareAndSet(
            Encoding.UTF8.GetBytes(key), expected is null ? null : Encoding.UTF8.GetBytes(expected),
            Encoding.UTF8.GetBytes(value)));

    // What is committed, as somebody reads it who has nothing but the log.
    private static List<string> Changes(SessionWorld world)
    {
        var changes = new KeyChangeReader(Guid.Empty);
        LogIndex end = world.Replica.Node.Commit;
        for (LogIndex next = world.Log.FirstIndex; next <= end;)
        {
            var reader = new RecordReader(world.Log.Read(next, end.Next, out LogIndex until), next, verify: true);
            while (reader.Read())
                changes.Add(reader.Header, reader.Payload);
            next = until;
        }
        List<string> taken = [];
        while (changes.TryTake(out KeyChange? change, out bool isCertain))
        {
            Assert.True(isCertain);
            taken.Add($"{Encoding.UTF8.GetString(change.Key.Span)}={Encoding.UTF8.GetString(change.Value.Span)}");
        }
        return taken;
    }
}
