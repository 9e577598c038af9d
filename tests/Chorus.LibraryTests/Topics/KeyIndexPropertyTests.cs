using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Topics;

/// <summary>Fetches with hints give what a plain scan gives, after any history and with any index.</summary>
public sealed class KeyIndexPropertyTests
{
    private const int Partitions = 3;
    private const int Users = 900;

    private static readonly string LongKey = new('k', 128);

    public static TheoryData<int> Seeds => [.. Enumerable.Range(0, 8)];

    // The bits of the seed choose the kind of topic.
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Hints_change_neither_messages_nor_gaps(int seed)
    {
        var random = new Random(seed);
        bool compacts = (seed & 1) != 0;
        using var world = new KeyReadWorld(compacts, compresses: (seed & 2) != 0, leavesBatchesInLog: (seed & 4) != 0);
        using var abandoned = new KeyReadWorld(compacts);
        abandoned.Publish(Enumerable.Range(0, 1_500).Select(number => $"user/{number}/lost"));
        abandoned.Warm();

        for (int step = 0; step < 40; step++)
        {
            uint partition = (uint)Math.Max(0, random.Next(-2, Partitions));
            world.Publish(
                Enumerable.Range(0, random.Next(600)).Select(_ => KeyOf(random, mayBeAbsent: !compacts)),
                random.Next(3, 26), partition);
            Disturb(world, abandoned, partition, random);
            // A compacted topic is served only with a proof of freshness, which this fetch waits for.
            ulong end = world.Fetch(FetchRoute.Client, new() { Partition = partition, Offset = ulong.MaxValue }).End;
            world.Fetch(FetchRoute.Client, new() { Partition = partition, Offset = Math.Max(end, 1) - 1 });
            foreach (FetchRoute route in Enum.GetValues<FetchRoute>())
            {
                TopicFetch fetch = FetchOf(random, partition, (int)end, world.Messages.Cluster.NowMicros);
                // A pass could come between the two reads of a client.
                KeyRead read = world.Check(compacts && route == FetchRoute.Client ? FetchRoute.Port : route, fetch);
                Assert.DoesNotContain(read.Pages, page => page.Outcome == ReadOutcome.Wait);
                Assert.True(read.IsNarrowed || fetch.Hints.OnlyIndexed || fetch.NotBeforeMicros > 0 || compacts);
            }
        }

        // Whatever has happened to the index, reads bring it back.
        world.Work(leapSeconds: 61, milliseconds: 3_000);
        world.Warm();
        world.Warm();
        foreach (FetchRoute route in (FetchRoute[])[FetchRoute.Port, FetchRoute.Logger])
        {
            world.Check(route, "user/5/absent");
            world.Work();
            world.Check(route, "user/5/absent");
            long before = world.FilesOf(route).ReadBytes;
            world.Read(route, new TopicFetch { Hints = KeyReadWorld.HintsOf("user/5/absent") });
            Assert.InRange(world.FilesOf(route).ReadBytes - before, 0, KeyReadWorld.ExtentBytes);
        }
        Assert.Empty(world.Archive.Damaged);
    }

    private static void Disturb(KeyReadWorld world, KeyReadWorld abandoned, uint partition, Random random)
    {
        switch (random.Next(20))
        {
            case 0:
                world.Restart();
                break;
            case 1:
                world.TakeIndexesOf(abandoned);
                break;
            case 2 or 3:
                TopicPage range = world.Fetch(FetchRoute.Port, new() { Partition = partition, BytesMax = 1 }).Page.Head;
                world.Messages.Do(new TopicStep
                {
                    Kind = TopicStep.Types.Kind.Trim,
                    Topic = KeyReadWorld.Topic,
                    Partition = partition,
                    Offset = range.First + ((range.End - range.First) / 4),
                });
                break;
            case < 7:
                Damage(world.ReplicaIndex, random);
                Damage(world.LoggerIndex, random);
                break;
            case < 12:
                // It often ends in the middle of a pass.
                world.Work(leapSeconds: random.Next(200), milliseconds: random.Next(1, 80));
                break;
            case < 17:
                world.Warm(partition);
                break;
        }
    }

    private static void Damage(MessageDisk index, Random random)
    {
        foreach (string name in index.List().Where(_ => random.Next(3) == 0))
        {
            using IStorageFile file = index.Open(name, writable: true);
            if (random.Next(3) == 0)
                index.Damage(name, random.GetItems(["removed", "cut", "emptied"], 1)[0]);
            else
                file.Write(random.NextInt64(file.Length), [(byte)random.Next(256)]);
        }
    }

    private static string? KeyOf(Random random, bool mayBeAbsent) => random.Next(30) switch
    {
        0 when mayBeAbsent => null,
        1 => "",
        2 => LongKey[..random.Next(127, 129)] + new string('z', random.Next(3)),
        3 or 4 => "hot",
        _ => $"user/{random.Next(Users)}/{(char)('a' + random.Next(3))}",
    };

    private static string PatternOf(Random random) => random.Next(12) switch
    {
        0 => "hot",
        1 => LongKey,
        2 => $"{LongKey}*",
        3 => "user/*",
        < 6 => $"user/{random.Next(20)}*",
        < 9 => $"user/{random.Next(Users)}/*",
        _ => $"user/{random.Next(Users)}/a",
    };

    private static TopicFetch FetchOf(Random random, uint partition, int end, long nowMicros)
    {
        var fetch = new TopicFetch
        {
            Partition = partition,
            Offset = random.Next(2) == 0 ? 0 : (ulong)random.Next(end),
            BytesMax = random.Next(2) == 0 ? 0 : (uint)random.Next(2_000, 20_000),
            NotBeforeMicros = random.Next(6) == 0 ? random.NextInt64(nowMicros) : 0,
            TakesCompressed = random.Next(2) == 0,
            Hints = KeyReadWorld.HintsOf([.. Enumerable.Range(0, random.Next(1, 6)).Select(_ => PatternOf(random))]),
        };
        fetch.Hints.EndOffset = random.Next(3) == 0 ? fetch.Offset + (ulong)random.Next(end) + 1 : 0;
        fetch.Hints.OnlyIndexed = random.Next(6) == 0;
        return fetch;
    }
}
