namespace Chorus.Common.Client;

/// <summary>Bytes of commands, queries and answers: through a serializer, or as they are.</summary>
internal static class StateBytes
{
    internal static byte[] Write<T>(IStateSerializer serializer, T value) =>
        value is byte[] bytes ? bytes : serializer.Write(value);

    /// <summary>The bytes of a command or a query.</summary>
    /// <exception cref="ArgumentException">JSON would drop a part of it.</exception>
    internal static byte[] WriteRequest<T>(IStateSerializer serializer, T value) =>
        value is not byte[] && serializer is JsonStateSerializer json
            ? json.WriteWhole(value)
            : Write(serializer, value);

    /// <summary>Refuses a command before it takes effect if its response could not be written or read.</summary>
    /// <exception cref="NotSupportedException">The program lacks the generated JSON code of the type.</exception>
    internal static void Require<TAnswer>(IStateSerializer serializer)
    {
        if (typeof(TAnswer) != typeof(byte[]))
            (serializer as JsonStateSerializer)?.Require<TAnswer>();
    }

    internal static T Read<T>(IStateSerializer serializer, ReadOnlySpan<byte> bytes) =>
        typeof(T) == typeof(byte[]) ? (T)(object)bytes.ToArray() : serializer.Read<T>(bytes);
}
