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
        TopicStep[][] samples =
            [[Plain], [Full], [Append], [Append, Plain], [new(Full) { Offset = 3 }], [Plain, Plain]];
        for (int i = 0; i < 10_000; i++)
        {
            byte[] body = new TopicSteps { Steps = { samples[random.Next(samples.Length)] } }.ToByteArray();
            for (int changes = random.Next(3); changes > 0; changes--)
                body[random.Next(body.Length)] = (byte)random.Next(random.Next(2) == 0 ? 96 : 256);
            var command = new StoreCommand(new KvCommand
            {
                Operation = Operation.TopicWrite,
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
        Assert.InRange(accepted, 5_000, 9_500);
    }
}
