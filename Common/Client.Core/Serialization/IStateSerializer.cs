namespace Chorus.Common.Client;

/// <summary>
/// Serializes commands, queries and responses. A state machine and its clients must use the same serializer. It is not
/// called for <c>byte[]</c>, which is sent unchanged. Thread-safe.
/// </summary>
/// <remarks>
/// The log keeps the bytes of commands, so a later version of the program must be able to read them. Equal values must
/// give equal bytes on every machine: replicas compare their responses.
/// </remarks>
public interface IStateSerializer
{
    /// <summary>Serializes a value.</summary>
    /// <typeparam name="T">The declared type.</typeparam>
    /// <param name="value">The value.</param>
    byte[] Write<T>(T value);

    /// <summary>Deserializes a value. May throw any exception if the bytes are invalid.</summary>
    /// <typeparam name="T">The declared type.</typeparam>
    /// <param name="bytes">Output of <see cref="Write"/>, or untrusted input from any client.</param>
    T Read<T>(ReadOnlySpan<byte> bytes);
}
