using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Bucket;

/// <summary>Writes and reads objects with the checks that every caller needs.</summary>
internal static class BucketCalls
{
    /// <summary>Stores an object, and returns only when the server shows it with its length.</summary>
    public static void PutVerified(this IBucket bucket, string key, ReadOnlyMemory<byte> bytes)
    {
        bucket.Put(key, bytes);
        long? length = bucket.LengthOf(key);
        if (length != bytes.Length)
            throw BucketErrors.Corrupts(bucket.Location, $"{key} has {length ?? 0} bytes instead of {bytes.Length}");
    }

    /// <summary>Stores a message after its checksum.</summary>
    public static void PutMessage(this IBucket bucket, string key, IMessage message) =>
        bucket.PutVerified(key, SmallFiles.WithChecksum(message.ToByteArray()));

    /// <summary>Reads what <see cref="PutMessage"/> has stored; null if it is missing or damaged.</summary>
    public static T? GetMessage<T>(this IBucket bucket, string key, MessageParser<T> parser)
        where T : class, IMessage<T> =>
        bucket.Get(key) is { } bytes && SmallFiles.TryCheck(bytes, out ReadOnlySpan<byte> content)
            ? parser.ParseOrNull(content)
            : null;
}
