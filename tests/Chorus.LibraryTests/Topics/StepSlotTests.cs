using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Topics;

[Collection(nameof(MeasuringAlone))]
public sealed class StepSlotTests
{
    [Theory]
    [InlineData("{a}jobs", true, false)]
    [InlineData("{a}jobs", false, false)]
    [InlineData("{b}jobs", true, true)]
    public void The_slots_of_a_transaction_are_found_without_a_copy_of_its_messages(
        string topic, bool isValid, bool spans)
    {
        var edit = new KvCommand { Operation = Operation.Edit, Key = ByteString.CopyFromUtf8("{a}key") };
        var command = new StoreCommand(TopicCommand.Write(edit, [MessageWorld.Publish(topic, 500_000)]));
        long before = GC.GetAllocatedBytesForCurrentThread();

        bool found = command.SpansSlots(isValid);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 100_000);
        Assert.Equal(spans, found);
    }

    [Fact]
    public void Mutated_steps_span_slots_exactly_if_the_parsed_ones_do()
    {
        var random = new Random(5);
        var sample = new TopicSteps { Steps = { MessageWorld.Publish("{a}1", 1), MessageWorld.Publish("{a}2", 1) } };
        int slot = ShardSlots.Of("a"u8);
        int spanning = 0;
        for (int i = 0; i < 5_000; i++)
        {
            byte[] body = sample.ToByteArray();
            for (int changes = random.Next(3); changes > 0; changes--)
                body[random.Next(body.Length)] = (byte)random.Next(256);
            var command = new StoreCommand(new KvCommand
            {
                Operation = Operation.TopicWrite,
                Key = ByteString.CopyFromUtf8("{a}1"),
                Topic = ByteString.CopyFrom(body),
            }.ToByteArray());

            bool expected = command.ReadTopicSteps() is { } parsed
                && parsed.Steps.Any(step => ShardSlots.Of(Encoding.UTF8.GetBytes(step.Topic)) != slot);
            Assert.True(expected == command.SpansSlots(), Convert.ToHexString(body));
            spanning += expected ? 1 : 0;
        }
        Assert.InRange(spanning, 100, 2_500);
    }
}
