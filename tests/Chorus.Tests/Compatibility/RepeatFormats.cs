using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of version 11: names that stand for one content, and a purge.</summary>
internal static class RepeatFormats
{
    public const string Directory = "with-version-11";

    private const string Name = "0123456789abcdef0123456789abcdef";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot, and are refused.</summary>
    public static byte[][] Commands() =>
    [
        CommandVersions.Enable(11),
        TopicCommand.Write(Line(content: 7)),
        TopicCommand.Write(Request("http:first")),
        Transaction("first"),
        TopicCommand.Write(new TopicStep { Kind = Kind.Trim, Topic = "jobs", Offset = 1, Purges = true }),
        TopicCommand.Write(Line(content: 8)),
        TopicCommand.Write(Request("http:second")),
    ];

    /// <summary>With the idempotency key of the stored one.</summary>
    public static byte[] Transaction(string content) => KvClient.EncodeEdits(
    [
        new(Encoding.ASCII.GetBytes($"_chorus/txn/{content}"))
        {
            Value = Encoding.ASCII.GetBytes(Name),
            Presence = KvPresence.Absent,
        },
        new(Encoding.ASCII.GetBytes(content)),
    ]);

    private static TopicStep Line(ulong content) => new(Publish("nightly")) { Content = content, Lasting = true };

    private static TopicStep Request(string producer) =>
        new(Publish(producer)) { RequestName = ByteString.CopyFromUtf8(Name) };

    private static TopicStep Publish(string producer) => new()
    {
        Kind = Kind.Publish,
        Topic = "jobs",
        Producer = producer,
        Sequences = { 1 },
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
    };
}
