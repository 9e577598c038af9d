using Chorus.Common.Protocol;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Topics;

public sealed class TopicStepsReaderTests
{
    private static readonly TopicStep Plain = new()
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = "orders",
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
    };

    private static readonly TopicStep Full = new(Plain)
    {
        TopicId = ulong.MaxValue,
        Partition = 0,
        Producer = "import",
        Sequences = { 2, 300 },
        After = 1,
        Lasting = true,
    };

    private static readonly TopicStep Append = new(Plain)
    {
        Kind = TopicStep.Types.Kind.Append,
        Batches = { new KafkaBatch { Count = 1 } },
    };

    private static readonly TopicStep Settle = new()
    {
        Kind = TopicStep.Types.Kind.Settle,
        Topic = "orders",
        Consumer = "kitchen",
        Receipts = { new JobReceipt { Partition = 3, Offset = 300, Epoch = 1ul << 60, Index = 9 }, new JobReceipt() },
    };

    private static readonly TopicStep Take = new()
    {
        Kind = TopicStep.Types.Kind.Take,
        Topic = "orders",
        Consumer = "kitchen",
        Count = 200,
        LeaseMs = uint.MaxValue,
        TakesSuspect = true,
    };

    private static readonly TopicStep Commit = new()
    {
        Kind = TopicStep.Types.Kind.Commit,
        Topic = "orders",
        Consumer = "audit",
        From = 7,
        Offset = 8,
        Generation = 2,
    };

    [Fact]
    public void The_commits_of_workers_are_read_into_the_same_objects()
    {
        var reader = new TopicStepsReader();
        var edit = new KvCommand { Operation = Operation.Edit, Key = ByteString.CopyFromUtf8("served/1") };

        TopicSteps? first = reader.Read(new StoreCommand(TopicCommand.Write(edit, [Settle, Plain, Take])), out _);
        Assert.Equal([Settle, Plain, Take], first!.Steps);

        Assert.Same(first, reader.Read(new StoreCommand(TopicCommand.Write(edit, [Commit])), out _));
        Assert.Equal([Commit], first.Steps);
    }

    [Theory]
    [InlineData(TopicLimits.StepsMax + 1, 1)]
    [InlineData(2, JobRules.CountMax)]
    public void More_steps_or_receipts_than_it_keeps_are_read_too(int stepCount, int receiptCount)
    {
        var settle = new TopicStep(Settle) { Receipts = { Enumerable.Repeat(Settle.Receipts[0], receiptCount) } };
        TopicStep[] steps = [.. Enumerable.Repeat(settle, stepCount)];

        Assert.Equal(steps, new TopicStepsReader().Read(new StoreCommand(TopicCommand.Write(steps)), out _)!.Steps);
    }

    [Fact]
    public void A_deeply_nested_part_is_accepted_only_where_released_replicas_accept_it()
    {
        byte[] groups = [.. Enumerable.Repeat((byte)0x7B, 99), .. Enumerable.Repeat((byte)0x7C, 99)];
        StageTarget deep = StageTarget.Parser.ParseFrom(groups);
        static TopicSteps? Read(params TopicStep[] steps) =>
            new TopicStepsReader().Read(new StoreCommand(TopicCommand.Write(steps)), out _);

        Assert.NotNull(Read(new TopicStep(Append) { Stage = deep, Producer = new string('p', 1_000) }));
        Assert.Null(Read(new TopicStep(Append) { Stage = deep, Count = 1 }));
        Assert.Null(Read(new TopicStep(Take) { Stage = deep }));
        Assert.Null(Read(Settle, new TopicStep(Plain) { Stage = deep }));
    }

    [Fact]
    public void The_messages_of_an_append_stay_in_its_command()
    {
        byte[] command = TopicCommand.Write(Append);

        TopicStep step = new TopicStepsReader().Read(new StoreCommand(command), out StepMessages messages)!.Steps[0];

        Assert.Empty(step.Messages);
        Assert.True(messages.Of(step).Overlaps(command));
    }

    [Fact]
    public void Publishes_are_read_into_the_same_objects_and_leave_nothing_behind()
    {
        var reader = new TopicStepsReader();

        TopicSteps? first = reader.Read(new StoreCommand(TopicCommand.Write(Full)), out _);
        Assert.Equal([Full], first!.Steps);

        Assert.Same(first, reader.Read(new StoreCommand(TopicCommand.Write(Plain)), out _));
        Assert.Equal([Plain], first.Steps);
    }

    [Fact]
    public void Mutated_steps_are_read_as_the_protobuf_library_reads_them()
    {
        var (random, reader, accepted) = (new Random(7), new TopicStepsReader(), 0);
        var release = new TopicStep(Settle) { Receipts = { new JobReceipt { AfterMs = 5 } } };
        TopicStep[] samples = [Plain, Full, Append, new(Full) { Offset = 3 }, Settle, Settle, Take, Commit, release];
        for (int i = 0; i < 50_000; i++)
        {
            byte[] body = new TopicSteps { Steps = { random.GetItems(samples, random.Next(1, 4)) } }.ToByteArray();
            for (int changes = random.Next(3); changes > 0 && body.Length > 0; changes--)
                body = Damage(body, random);
            var command = new StoreCommand(new KvCommand
            {
                Operation = random.Next(2) == 0 ? Operation.TopicWrite : Operation.Edit,
                Key = ByteString.CopyFromUtf8("orders"),
                Topic = ByteString.CopyFrom(body),
            }.ToByteArray());

            TopicSteps? expected = TopicSteps.Parser.ParseOrNull(body) is { Steps.Count: > 0 } steps ? steps : null;
            TopicSteps? actual = reader.Read(command, out StepMessages messages)?.Clone();
            foreach (TopicStep step in actual?.Steps ?? [])
                step.Messages = ByteString.CopyFrom(messages.Of(step));
            Assert.True(Equals(expected, actual), Convert.ToHexString(body));
            accepted += expected is null ? 0 : 1;
        }
        Assert.InRange(accepted, 25_000, 45_000);
    }

    private static byte[] Damage(byte[] body, Random random)
    {
        int at = random.Next(body.Length);
        return random.Next(8) switch
        {
            0 => body[..at],
            1 => [.. body[..at], (byte)(body[at] | 0x80), 0, .. body[(at + 1)..]],
            2 => [.. body[..at], (byte)(body[at] ^ (1 << random.Next(8))), .. body[(at + 1)..]],
            _ => [.. body[..at], (byte)random.Next(random.Next(2) == 0 ? 96 : 256), .. body[(at + 1)..]],
        };
    }
}
