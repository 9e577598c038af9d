using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>Parses bytes that anybody may have sent.</summary>
internal static class MessageParsers
{
    /// <summary>Parses a message; null if the bytes are malformed.</summary>
    public static T? ParseOrNull<T>(this MessageParser<T> parser, ReadOnlySpan<byte> bytes)
        where T : class, IMessage<T> => (T?)ParseOrNull((MessageParser)parser, bytes);

    /// <summary>The same for a message of any type.</summary>
    public static IMessage? ParseOrNull(this MessageParser parser, ReadOnlySpan<byte> bytes)
    {
        try
        {
            return parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }
}
