namespace Chorus.Common.Client;

/// <summary>
/// Turns commands, queries and answers into bytes and back; the same one for the state machine and its clients. It is
/// not asked for <c>byte[]</c>, which travels as it is. Thread-safe.
/// </summary>
/// <remarks>
/// The log keeps the bytes of commands, so a later version of the program must be able to read them. Equal values must
/// give equal bytes on every machine: replicas compare what they answer.
/// </remarks>
public interface IStateSerializer
{
    /// <summary>The bytes of a value.</summary>
    /// <typeparam name="T">What it is declared as.</typeparam>
    /// <param name="value">The value.</param>
    byte[] Write<T>(T value);

    /// <summary>The value of bytes. May throw whatever says best that they are none.</summary>
    /// <typeparam name="T">What it was declared as.</typeparam>
    /// <param name="bytes">From <see cref="Write"/>, or from anybody who can reach the cluster.</param>
    T Read<T>(ReadOnlySpan<byte> bytes);
}
