using System.Text.Json;

namespace Chorus.Common.Client;

/// <summary>The base class of the failures of reads, writes and watches.</summary>
/// <param name="message">The cause, and what to do about it.</param>
/// <param name="inner">The underlying exception, if any.</param>
public class ChorusClientException(string message, Exception? inner = null) : Exception(message, inner);

/// <summary>A write may or may not have been applied, and may still be. Read the key before you repeat it.</summary>
/// <param name="message">Why there is no answer.</param>
public sealed class WriteOutcomeUnknownException(string message) : ChorusClientException(message);

/// <summary>What is stored under a key, or in a message, is not of the requested type. Nothing was changed.</summary>
public sealed class ValueFormatException : ChorusClientException
{
    /// <summary>Describes the value of a key.</summary>
    /// <param name="key">The key.</param>
    /// <param name="problem">What is wrong with it, as the rest of a sentence that begins with the key.</param>
    /// <param name="inner">The exception of the serializer, if any.</param>
    public ValueFormatException(string key, string problem, Exception? inner = null)
        : this(key, inner, $"the key \"{JsonEncodedText.Encode(key)}\" {problem}")
    {
    }

    internal ValueFormatException(string key, Exception? inner, string message)
        : base(message, inner) => Key = key;

    /// <summary>The key; of a message, its topic.</summary>
    public string Key { get; }
}
