using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A process of a consumer. It commits together with a key and one message of effect for each that it has consumed. It
/// crashes, leaves, pauses beyond its lease, and sends transactions that must fail.
/// </summary>
internal sealed class TopicMember(TopicCaller caller, string topic, string consumer)
{
    private const uint LeaseMs = 400;
    private const ulong MessagesMax = 12;

    private int _life;

    /// <summary>Whether it ends.</summary>
    public bool IsStopped { get; set; }

    /// <summary>The stream that has, as number n + 1, the effect of the message at offset n.</summary>
    public static string EffectsOf(ModelTopic topic, string consumer, int partition) =>
        $"{topic.Files:x}/{consumer}/{partition}";

    /// <summary>Joins or renews its lease, and consumes a few pages.</summary>
    public void Think()
    {
        if (IsStopped)
            return;
        bool ends = IsFaulty(0.04);
        var step = new TopicStep
        {
            Kind = ends && caller.Random.Chance(0.3) ? Kind.Leave : Kind.Join,
            Topic = topic,
            Consumer = consumer,
            Member = $"{caller.Name}.{_life}",
            LeaseMs = LeaseMs,
        };
        _life += ends ? 1 : 0;
        caller.Write(TopicCommand.Write(step), reply =>
        {
            if (!ends && reply is { Failure: TopicReply.Types.Failure.None, Results: [{ Assigned.Count: > 0 } joined] })
                Consume(joined, pages: 3);
            else
                caller.After(ends ? 500_000 : 150_000, Think);
        });
    }

    private bool IsFaulty(double chance) => caller.IsRunning && caller.Random.Chance(chance);

    private void Consume(TopicResult joined, int pages)
    {
        if (pages == 0)
        {
            Think();
            return;
        }
        ConsumerPosition position = caller.Random.Pick<ConsumerPosition>(joined.Assigned);
        var fetch = new TopicFetch
        {
            TopicId = joined.TopicId,
            Partition = position.Partition,
            Offset = position.Offset,
            BytesMax = 1_000,
            WaitMs = caller.MayWait ? 40u : 0,
        };
        void Continue() => caller.After(10_000, () => Consume(joined, pages - 1));
        caller.Fetch(caller.AnyServer(), topic, fetch, page =>
        {
            bool isGap = page is { State: PageState.Trimmed };
            ulong until = isGap ? page!.First
                : page is { State: PageState.Ok } ? Math.Min(page.Next, fetch.Offset + MessagesMax) : 0;
            if (until <= fetch.Offset)
                Continue();
            else
            {
                caller.After(
                    IsFaulty(0.05) ? LeaseMs * 2_000 : 100,
                    () => Commit(joined.TopicId, position, until, hasEffects: !isGap, Continue));
            }
        });
    }

    private void Commit(ulong topicId, ConsumerPosition position, ulong until, bool hasEffects, Action committed)
    {
        List<TopicStep> steps =
        [
            new()
            {
                Kind = Kind.Commit,
                Topic = topic,
                TopicId = topicId,
                Consumer = consumer,
                Partition = position.Partition,
                Generation = position.Generation,
                From = position.Offset,
                Offset = until,
            },
        ];
        // Also before the commit, which must then undo nothing when it fails.
        if (hasEffects)
            steps.Insert(caller.Random.Next(2), Effects(topicId, position, until));
        caller.Write(caller.Random.Chance(0.7) ? WithKey(steps, until) : TopicCommand.Write(steps), reply =>
        {
            if (reply is not { Failure: TopicReply.Types.Failure.None, Results.Count: > 0 })
            {
                Think();
                return;
            }
            position.Offset = until;
            committed();
        });
    }

    private TopicStep Effects(ulong topicId, ConsumerPosition position, ulong until)
    {
        string stream = EffectsOf(caller.Ledger.Find(topicId), consumer, (int)position.Partition);
        var messages = new TopicMessages();
        for (ulong offset = position.Offset; offset < until; offset++)
            messages.Messages.Add(TopicLedger.MessageOf(stream, (long)offset + 1, 0));
        return new TopicStep { Kind = Kind.Publish, Topic = "effects", Messages = messages.ToByteString() };
    }

    private byte[] WithKey(List<TopicStep> steps, ulong until)
    {
        var edit = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Key = ByteString.CopyFromUtf8($"t/{consumer}"),
            Value = ByteString.CopyFromUtf8($"{caller.Name} {until}"),
        };
        if (IsFaulty(0.1))
        {
            var never = ByteString.CopyFromUtf8("t/never");
            edit.Also.Add(
                new KvCommand { Key = never, Edit = KvEdit.Check, Presence = KvPresence.Present }.ToByteString());
        }
        return TopicCommand.Write(edit, steps);
    }
}
