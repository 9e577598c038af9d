using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>With command version 11, an idempotency key stands for one content.</summary>
public sealed class RequestNameTests : IDisposable
{
    private readonly MessageWorld _world = new(voters: 1);

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_publish_from_before_the_switch_is_still_a_repeat_after_it()
    {
        Switch(CommandVersions.SafeDefaults);
        Assert.Equal(0u, Ask(Publish(1, "a")).Results[0].Skipped);
        Switch(CommandVersions.CheckedRepeats);

        Assert.Equal(1u, Ask(Publish(1, "a")).Results[0].Skipped);
    }

    [Fact]
    public void A_key_is_free_again_after_ten_minutes_in_another_topic_and_in_a_new_one()
    {
        Switch(CommandVersions.CheckedRepeats);
        Ask(Publish(1, "a"));
        Assert.Equal(Failure.OtherContent, Ask(Publish(1, "b")).Failure);

        Assert.Equal(Failure.None, Ask(Publish(1, "b", topic: "other")).Failure);
        Wait(minutes: 11);
        Assert.Equal(Failure.None, Ask(Publish(1, "b")).Failure);
        _world.Do(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        Assert.Equal(Failure.None, Ask(Publish(1, "c")).Failure);
    }

    [Fact]
    public void A_store_without_topics_gives_the_memory_of_old_keys_back()
    {
        Switch(CommandVersions.CheckedRepeats);
        for (int name = 0; name < Producers.FreeCount + 100; name++)
            Ask(Transaction(name, "a"));
        Assert.Equal(Failure.OtherContent, Ask(Transaction(0, "b")).Failure);

        Wait(minutes: 11);

        _world.RunUntil(() => _world.Cluster.Leader.Status().StateBytes < 10 * RequestNames.EntryBytes);
    }

    private static byte[] NameOf(int name) => Encoding.ASCII.GetBytes($"{name:x32}");

    private static byte[] Publish(int name, string content, string topic = "t") => TopicCommand.Write(
        new TopicStep(MessageWorld.Publish(topic, bytes: 1))
        {
            Producer = $"{name}{content}",
            Sequences = { 1 },
            RequestName = ByteString.CopyFrom(NameOf(name)),
        });

    private static byte[] Transaction(int name, string content) => KvClient.EncodeEdits(
    [
        new(Encoding.ASCII.GetBytes($"_chorus/txn/{name}{content}"))
        {
            Value = NameOf(name),
            Presence = KvPresence.Absent,
            Lifetime = TimeSpan.FromMinutes(10),
        },
        new("key"u8.ToArray()),
    ]);

    private void Wait(int minutes) => _world.Cluster.Clock.MonotonicMicros += minutes * TimeSpan.MicrosecondsPerMinute;

    private void Switch(byte version) => Ask(CommandVersions.Enable(version));

    private TopicReply Ask(byte[] command)
    {
        Response response = _world.Cluster.Ask(new Request { Write = ByteString.CopyFrom(command) });
        Assert.True(response.Code is Code.Ok or Code.ConditionFailed, $"{response}");
        return TopicReply.Parser.ParseFrom(response.Payload);
    }
}
