using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Uses each of its names for several contents, and repeats them: idempotency keys as the HTTP port sends them, and a
/// producer as the shell does. <see cref="NameLedger"/> judges the first, and the acknowledgements the second.
/// </summary>
internal sealed class CarelessPublisher(TopicCaller caller, string topicName)
{
    private const int Contents = 2;
    private const int BatchMessages = 2;

    // For each input of the producer, the next line that is not acknowledged.
    private readonly Dictionary<string, long> _nextLines = [];
    private int _name;

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        caller.After(80_000, Think);
        if (caller.Ledger.Find(topicName) is not { } topic)
            return;
        if (caller.Random.Chance(0.1))
            _name++;
        int name = Math.Max(0, _name - caller.Random.Next(2));
        int content = caller.Random.Next(Contents);
        switch (caller.Random.Next(3))
        {
            case 0:
                Publish(topic, name, content);
                break;
            case 1:
                Transact(name, content);
                break;
            // Before the switch, the lines of other input are dropped.
            case 2 when caller.Ledger.Names.AreChecked:
                PublishLines(topic, name, content);
                break;
        }
    }

    private static byte[] RequestNameOf(int name) => Encoding.ASCII.GetBytes($"{name:x32}");

    // Wrong clocks move the log's time by more than the ten minutes for which other producers are remembered.
    private static TopicStep StepOf(ModelTopic topic, string producer) => new()
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = topic.Name,
        TopicId = topic.Id,
        Producer = producer,
        Lasting = true,
    };

    // The stream is the key of the message, so other content may go to another partition.
    private void Publish(ModelTopic topic, int name, int content)
    {
        string stream = $"{caller.Name}.key{name}.{content}@{topic.Id:x}";
        var step = new TopicStep(StepOf(topic, stream))
        {
            RequestName = ByteString.CopyFrom(RequestNameOf(name)),
            Sequences = { 1 },
            Messages = new TopicMessages { Messages = { TopicLedger.MessageOf(stream, 1, 5) } }.ToByteString(),
        };
        caller.Write(TopicCommand.Write(step), reply =>
        {
            if (reply is { Failure: Failure.None })
                caller.Ledger.CheckAcknowledged(stream, 1, 1, reply.Results[0]);
        });
    }

    private void Transact(int name, int content)
    {
        byte[] marker = [.. MarkerKeys.Prefix, .. Encoding.ASCII.GetBytes($"{name}.{content}")];
        KeyEdit[] edits =
        [
            new(marker) { Value = RequestNameOf(name), Presence = KvPresence.Absent },
            new("t/never"u8.ToArray(), KvEdit.Check)
            {
                Presence = caller.Random.Chance(0.3) ? KvPresence.Present : KvPresence.Absent,
            },
        ];
        caller.Write(KvClient.EncodeEdits(edits), _ => { });
    }

    private void PublishLines(ModelTopic topic, int name, int content)
    {
        string producer = $"{caller.Name}.nightly{name}@{topic.Id:x}";
        string stream = $"{producer}.{content}";
        long next = _nextLines.GetValueOrDefault(stream, 1);
        long first = next > 1 && caller.Random.Chance(0.3) ? next - BatchMessages : next;
        long[] numbers = [.. Enumerable.Sequence(first, first + BatchMessages - 1, 1)];
        var step = new TopicStep(StepOf(topic, producer))
        {
            Partition = 0,
            KnowsPartitioner = true,
            Sequences = { numbers.Select(number => (ulong)number) },
            Content = (ulong)((numbers[^1] * Contents) + content),
            Messages = new TopicMessages { Messages = { numbers.Select(n => TopicLedger.MessageOf(stream, n, 5)) } }
                .ToByteString(),
        };
        caller.Write(TopicCommand.Write(step), reply =>
        {
            if (reply is not { Failure: Failure.None })
                return;
            caller.Ledger.CheckAcknowledged(stream, first, BatchMessages, reply.Results[0]);
            _nextLines[stream] = Math.Max(_nextLines.GetValueOrDefault(stream), first + BatchMessages);
        });
    }
}
