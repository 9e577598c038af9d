using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>The parameters <c>key</c> and <c>contains</c> of a read. Both compare bytes.</summary>
/// <param name="key">The key that a message must have; null for any.</param>
/// <param name="part">What its key, its value or one of its headers must contain; null for anything.</param>
internal sealed class MessageFilter(byte[]? key, byte[]? part)
{
    // Bounds the time of a comparison, which in the worst case is the product of the two lengths.
    private const int PartBytesMax = 256;

    /// <summary>The filter of a request; null if it has none.</summary>
    /// <exception cref="ProblemException">The text is too long.</exception>
    public static MessageFilter? Of(HttpRequest request)
    {
        byte[]? key = request.AllBytesOf("key").FirstOrDefault();
        byte[]? part = request.AllBytesOf("contains").FirstOrDefault(bytes => bytes.Length > 0);
        if (part?.Length > PartBytesMax)
        {
            throw new ProblemException(
                Problem.BadRequest($"contains can have up to {PartBytesMax} bytes", "Search for a part of the text"));
        }
        return key is null && part is null ? null : new MessageFilter(key, part);
    }

    public bool Matches(StoredMessage message) => HasKey(message) && HasPart(message);

    private bool HasKey(StoredMessage message) => key is null
        || (message.Field(TopicMessage.KeyFieldNumber) is { } own && own.Span.SequenceEqual(key));

    private bool HasPart(StoredMessage stored)
    {
        if (part is null)
            return true;
        // Most messages fail here, without being parsed. A hit may still lie in the bytes between the fields.
        if (!Contains(stored.Bytes.Span))
            return false;
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        return Contains(message.Key.Span) || Contains(message.Value.Span)
            || message.Headers.Any(header => Contains(header.Name.Span) || Contains(header.Value.Span));
    }

    private bool Contains(ReadOnlySpan<byte> bytes) => bytes.IndexOf(part) >= 0;
}
