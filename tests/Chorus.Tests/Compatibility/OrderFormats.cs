using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a topic that gets more partitions, and those of a queue with order by key.</summary>
internal static class OrderFormats
{
    public const string Directory = "with-boundary";
    public const string KeysDirectory = "with-order-by-key";
    public const string TurnsDirectory = "with-turns";

    /// <summary>Of the key that all messages have, as this release computes it.</summary>
    public static ulong KeyHash =>
        MessageKeys.HashOf(TopicMessages.Parser.ParseFrom(Publish(1).Messages).Messages[0].ToByteArray());

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(10), .. Steps().Select(step => TopicCommand.Write(step))];

    /// <summary>As <see cref="Commands"/>. The snapshot has an open job and a waiting message.</summary>
    public static byte[][] KeyCommands() =>
        [CommandVersions.Enable(10), .. KeySteps().Select(step => TopicCommand.Write(step))];

    /// <summary>The same at version 11. The snapshot also has parked messages, turns and a paused key.</summary>
    public static byte[][] TurnCommands() =>
        [CommandVersions.Enable(11), .. TurnSteps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] TurnSteps() =>
    [
        new(Publish(1))
        {
            Messages = ByteString.CopyFrom([.. Enumerable.Repeat(Publish(1).Messages, 260).SelectMany(bytes => bytes)]),
        },
        OfQueue(Kind.ShareByKey),
        OfQueue(Kind.SetJobsPerKey),
        new(OfQueue(Kind.NoteKeys)) { Keys = { new KeyRange { KeyHashes = { Enumerable.Repeat(KeyHash, 260) } } } },
        new(OfQueue(Kind.PauseKey)) { JobKey = ByteString.CopyFromUtf8("bob") },
        OfQueue(Kind.TakeByKey),
        new(OfQueue(Kind.Unpark))
        {
            Unparked = { new UnparkedMessages { KeyHash = KeyHash, From = 256, Offsets = { 256, 257 } } },
        },
        new(OfQueue(Kind.ClaimKey)) { JobKey = ByteString.CopyFromUtf8("ann"), Count = 3, Ends = { 260 } },
    ];

    private static TopicStep[] KeySteps() =>
    [
        new(Publish(1)) { Messages = ByteString.CopyFrom([.. Publish(1).Messages, .. Publish(1).Messages]) },
        OfQueue(Kind.ShareByKey),
        new(OfQueue(Kind.NoteKeys)) { Keys = { new KeyRange { KeyHashes = { KeyHash, KeyHash } } } },
        OfQueue(Kind.TakeByKey),
        new(OfQueue(Kind.NoteKeys)) { Keys = { new KeyRange { KeyHashes = { KeyHash }, Label = "ann" } } },
        OfQueue(Kind.TakeByKey),
    ];

    private static TopicStep OfQueue(Kind kind) =>
        new() { Kind = kind, Topic = "jobs", Consumer = "ledger", Count = 2, LeaseMs = 60_000 };

    private static TopicStep[] Steps() =>
    [
        Publish(1),
        Publish(2),
        new() { Kind = Kind.Grow, Topic = "jobs", Settings = new() { Partitions = 3 } },
        Publish(3),
        Publish(2),
        Publish(4),
    ];

    private static TopicStep Publish(ulong sequence) => new()
    {
        Kind = Kind.Publish,
        Topic = "jobs",
        Producer = "payments",
        Sequences = { sequence },
        Messages = new TopicMessages { Messages = { new TopicMessage { Key = ByteString.CopyFromUtf8("ann") } } }
            .ToByteString(),
    };
}
