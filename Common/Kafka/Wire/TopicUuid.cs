using System.Buffers.Binary;
using System.Text;
using Chorus.Common.Log;

namespace Chorus.Kafka.Wire;

/// <summary>The ids by which Kafka's clients know topics.</summary>
internal static class TopicUuid
{
    public static Guid Of(string name, ulong files)
    {
        Span<byte> bytes = stackalloc byte[16];
        bytes.Clear();
        BinaryPrimitives.WriteUInt64BigEndian(bytes, files);
        // Two groups of a sharded store may create topics in the same microsecond.
        BinaryPrimitives.WriteUInt32BigEndian(bytes[8..], Crc32C.Compute(Encoding.UTF8.GetBytes(name)));
        return new Guid(bytes, bigEndian: true);
    }
}
