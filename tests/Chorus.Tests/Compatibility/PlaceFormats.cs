using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Tests.Compatibility;

/// <summary>A replica whose first batch has stayed in its segment, while the second is in the message file.</summary>
internal static class PlaceFormats
{
    public const string Directory = "with-places";

    public static byte[][] Commands() => [CommandVersions.Enable(7), .. TopicFormats.Commands()];

    /// <summary>Lists a batch of the first segment.</summary>
    public static void Add(
        ExtentWriter writer, IStorage log, ExtentKey key, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages)
    {
        string segment = SegmentHeader.NameOf(1);
        var source = new LogPosition(log, segment, new LogIndex(1), log.ReadAll(segment).IndexOf(messages));
        if (OperatingSystem.IsLinux())
        {
            Assert.Equal(1, writer.Places.Add(key, [new(0, header.ToArray(), source)], out _));
            return;
        }
        // Other systems make no links, but must read a directory that was copied to them.
        var place = new BatchPlace(0, 0, new(source.SegmentFirst, 0), (uint)source.Position, header.ToArray());
        writer.Files.Open(place.Link.FileName).Write(0, log.ReadAll(segment));
        writer.Files.Open(key.ListName).Write(0, place.Encode());
    }
}
