using System.Text;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Client.Topics;

/// <summary>How a line of input becomes a message.</summary>
/// <param name="common">The key of lines that have none, and headers for all.</param>
/// <param name="isHex">Whether keys and values are hexadecimal.</param>
/// <param name="isJson">Whether a line is a message in JSON.</param>
/// <param name="separator">What stands between key and value; null if lines have no keys.</param>
internal sealed class LineFormat(TopicMessage common, bool isHex, bool isJson, string? separator)
{
    private readonly byte[] _separator = Encoding.UTF8.GetBytes(separator ?? "");

    /// <summary>Longer lines cannot be a message. JSON escapes a byte with up to six, and may list headers thrice.
    /// </summary>
    public int LineBytesMax => (TopicLimits.BatchBytesMax * (isJson ? 18 : isHex ? 2 : 1)) + _separator.Length;

    /// <returns>Null for a blank line that is no value.</returns>
    /// <exception cref="ChorusException">The line is not in this format.</exception>
    public PostedMessage? Read(ReadOnlyMemory<byte> line, long number)
    {
        int at = separator is null ? -1 : line.Span.IndexOf(_separator);
        if (at < 0 && (isJson || separator is not null) && !line.Span.ContainsAnyExcept(" \t"u8))
            return null;
        if (isJson)
            return ReadJson(line.Span, number);
        if (at < 0 && separator is not null)
            throw ChorusException.Usage($"line {number} has no separator after its key", "Check -key-separator");
        var message = new TopicMessage(common) { Value = Bytes(line[(at < 0 ? 0 : at + _separator.Length)..], number) };
        if (at >= 0)
            message.Key = Bytes(line[..at], number);
        return new PostedMessage(message, null);
    }

    private PostedMessage ReadJson(ReadOnlySpan<byte> line, long number)
    {
        if (line.TrimStart(" \t"u8).StartsWith((byte)'['))
        {
            throw ChorusException.Usage(
                $"line {number} is not a message: it begins a JSON array",
                "Write one object on each line; jq -c '.[]' does that with an array");
        }
        try
        {
            JsonElement json = JsonFields.TryParse(line)
                ?? throw JsonFields.Invalid("the line by itself is not JSON in UTF-8");
            PostedMessage read = PostedMessage.Read(json, isHex, times: MomentText.Typed);
            read.Message.Headers.Add(common.Headers);
            if (common.HasKey && !read.Message.HasKey)
            {
                read.Message.Key = common.Key;
                return read with { Origin = null };
            }
            return read;
        }
        catch (JsonFieldException error)
        {
            throw ChorusException.Usage(
                $"line {number} is not a message: {error.Message}",
                """Write one object on each line, such as {"key":"k","value":"text"}""");
        }
    }

    private ByteString Bytes(ReadOnlyMemory<byte> text, long number)
    {
        try
        {
            return UnsafeByteOperations.UnsafeWrap(
                isHex ? Convert.FromHexString(Encoding.Latin1.GetString(text.Span)) : text);
        }
        catch (FormatException)
        {
            throw ChorusException.Usage($"line {number} is not hexadecimal", "Write two digits for each byte");
        }
    }
}
