using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica with topics, with every kind of step, and the files of its messages.</summary>
internal static class TopicFormats
{
    public const string Directory = "with-topics";

    /// <summary>The same, with the rules of version 4 adopted before the snapshot.</summary>
    public const string RetentionDirectory = "with-retention";

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
    [
        Write(Kind.Create, step => step.Settings = new() { Partitions = 2, AgeMs = 0 }),
        Write(Kind.Set, step => step.Settings = new() { Bytes = 1 << 24 }),
        Write(Kind.Publish, step => Fill(step, "trimmed", "one")),
        Write(Kind.Publish, step =>
        {
            (step.Producer, step.Lasting) = ("till", true);
            step.Sequences.Add(7);
            Fill(step, "two");
        }),
        Write(Kind.Trim, step => (step.Partition, step.Offset) = (0, 1)),
        Write(Kind.Reset, step => step.Consumer = "billing"),
        Write(Kind.Join, step => (step.Consumer, step.Member, step.LeaseMs) = ("audit", "stays", 600_000)),
        Write(Kind.Join, step => (step.Consumer, step.Member, step.LeaseMs) = ("gone", "goes", 600_000)),
        Write(Kind.Leave, step => (step.Consumer, step.Member) = ("gone", "goes")),
        Write(Kind.DeleteConsumer, step => step.Consumer = "gone"),
        Write(Kind.Create, step => step.Topic = "gone"),
        Write(Kind.Delete, step => step.Topic = "gone"),
        Write(Kind.Expire, _ => { }),
        TopicCommand.Write(
            new KvCommand
            {
                Operation = KvCommand.Types.Operation.Edit,
                Key = ByteString.CopyFromUtf8("billed"),
                Value = ByteString.CopyFromUtf8("one"),
            },
            [
                Step(Kind.Commit, step =>
                    (step.Consumer, step.Partition, step.From, step.Offset) = ("billing", 0, 1, 2)),
                Step(Kind.Publish, step => Fill(step, "three")),
            ]),
    ];

    /// <summary>Writes the files that a snapshot describes, and their list.</summary>
    /// <param name="storage">The data directory.</param>
    /// <param name="cluster">Its cluster.</param>
    /// <param name="replay">Applies the commands up to the snapshot.</param>
    public static void WriteFiles(IStorage storage, Guid cluster, Action<IMessageSink> replay)
    {
        var folder = new TopicFolder(storage);
        var files = new Files(new ExtentWriter(folder), storage);
        replay(files);
        files.Writer.Sync();
        HeldFile.Save(folder, HeldFile.Encode(cluster, files.Held));
    }

    private static byte[] Write(Kind kind, Action<TopicStep> more) => TopicCommand.Write(Step(kind, more));

    private static TopicStep Step(Kind kind, Action<TopicStep> more)
    {
        var step = new TopicStep { Kind = kind, Topic = "orders" };
        more(step);
        return step;
    }

    private static void Fill(TopicStep step, params string[] values)
    {
        ByteString Text(string text) => ByteString.CopyFromUtf8(text);
        IEnumerable<TopicMessage> messages = values.Select(value => new TopicMessage
        {
            Key = Text("k"),
            Value = Text(value),
            Headers = { new TopicHeader { Name = Text("currency"), Value = Text("EUR") } },
            TimeMs = 1234,
        });
        (step.Partition, step.Messages) = (0, new TopicMessages { Messages = { messages } }.ToByteString());
    }

    private sealed record Files(ExtentWriter Writer, IStorage Log) : IMessageSink
    {
        public Dictionary<ExtentKey, int> Held { get; } = [];

        public void Append(
            ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
        {
            if (position == 0 && Path.GetFileName(Log.Location) == PlaceFormats.Directory)
                PlaceFormats.Add(Writer, Log, key, header, messages);
            else
                Writer.Write(key, position, [.. header, .. messages]);
            Held[key] = position + header.Length + messages.Length;
        }

        public void Remove(Extent extent, LogIndex index)
        {
            Writer.Delete(extent.Key);
            Held.Remove(extent.Key);
        }
    }
}
