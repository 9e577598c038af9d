using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>Which commands may hold a message of more than 1 MiB.</summary>
public sealed class LargeMessageTests
{
    private static readonly TopicMessage Large = new() { Value = ByteString.CopyFrom(new byte[3 << 20]) };

    private readonly KvStateMachine _store = new();
    private ulong _index;

    public LargeMessageTests() => Apply(new TopicStep { Kind = Kind.CreateConfigured, Settings = new() });

    [Fact]
    public void The_steps_of_older_versions_refuse_it_until_version_6_is_on()
    {
        TopicStep[] older = [Append(Kind.Append), Append(Kind.Resume), Publish(Large)];
        Assert.Equal([Code.BadRequest, Code.BadRequest, Code.TooLarge], older.Select(Apply).ToArray());

        Assert.Equal(Code.Ok, Apply(Append(Kind.AppendLarge)));

        Assert.Equal(6, _store.Topics.EnabledVersion);
        Assert.Equal([Code.Ok, Code.Ok, Code.Ok], older.Select(Apply).ToArray());
        Assert.Equal(Code.TooLarge, Apply(Publish(Large, new TopicMessage())));
    }

    [Fact]
    public void It_can_become_a_dead_letter()
    {
        Apply(Append(Kind.AppendLarge));
        var page = new TopicPage { Batches = { new TopicBatch { Messages = Publish(Large).Messages } } };
        StoredMessage stored = ReadResult.Of(new TopicFetch(), new FetchedPage(page.ToByteArray())).Messages().Single();

        TopicMessage[] letters = DeadLetters.LettersOf("t", "c", stored, "it has failed", attempts: 1);

        byte[] command = TopicCommand.Write([.. letters.Select(letter => Publish(letter))]);
        Assert.Equal(Code.Ok, _store.Validate(command, out _));
        Assert.Equal(Large, letters[^1]);
    }

    private static TopicStep Publish(params TopicMessage[] messages) => new()
    {
        Kind = Kind.Publish,
        Topic = "t",
        Messages = new TopicMessages { Messages = { messages } }.ToByteString(),
    };

    private static TopicStep Append(Kind kind) =>
        new(Publish(Large)) { Kind = kind, Partition = 0, Batches = { new KafkaBatch { Count = 1 } } };

    private Code Apply(TopicStep step)
    {
        byte[] command = TopicCommand.Write(new TopicStep(step) { Topic = "t" });
        return _store.Apply(new LogIndex(++_index), (long)_index, command, new ArrayBufferWriter<byte>());
    }
}
