using System.Text;
using System.Text.Unicode;

namespace Chorus.Common.Client;

/// <summary>Converts the keys and values of an <see cref="IKeyValueStore"/> to bytes and back.</summary>
internal static class ValueCodec
{
    // A lenient encoding would map different strings to the same key.
    private static readonly UTF8Encoding StrictUtf8 = new(false, throwOnInvalidBytes: true);

    public static byte[] Key(string key)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        return StrictUtf8.GetBytes(key);
    }

    public static byte[] Prefix(string prefix)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        return StrictUtf8.GetBytes(prefix);
    }

    public static string DecodeKey(ReadOnlySpan<byte> key) => Utf8.IsValid(key)
        ? Encoding.UTF8.GetString(key)
        : throw new ValueFormatException(
            Encoding.UTF8.GetString(key), "is not UTF-8. Use a narrower prefix, or KvClient for binary keys");

    public static byte[] Encode<T>(IStateSerializer serializer, T value) => value switch
    {
        null => throw new ArgumentNullException(nameof(value), "a value cannot be null; delete the key instead"),
        string text => StrictUtf8.GetBytes(text),
        ReadOnlyMemory<byte> bytes => bytes.ToArray(),
        Memory<byte> bytes => bytes.ToArray(),
        ArraySegment<byte> bytes => bytes.ToArray(),
        _ => StateBytes.WriteRequest(serializer, value),
    };

    /// <summary>Converts a value. Strict also refuses a JSON object that shares no member with the type.</summary>
    public static T Decode<T>(IStateSerializer serializer, string key, ReadOnlySpan<byte> bytes, bool isStrict = false)
    {
        Type type = Nullable.GetUnderlyingType(typeof(T)) ?? typeof(T);
        try
        {
            return type == typeof(string) ? (T)(object)StrictUtf8.GetString(bytes)
                : type == typeof(ReadOnlyMemory<byte>) ? (T)(object)new ReadOnlyMemory<byte>(bytes.ToArray())
                : type == typeof(Memory<byte>) ? (T)(object)new Memory<byte>(bytes.ToArray())
                : type == typeof(ArraySegment<byte>) ? (T)(object)new ArraySegment<byte>(bytes.ToArray())
                : type != typeof(byte[]) && serializer is JsonStateSerializer json ? json.ReadValue<T>(bytes, isStrict)
                : StateBytes.Read<T>(serializer, bytes);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or MissingJsonTypeException))
        {
            throw new ValueFormatException(
                key, $"has a value that is not of type {type.Name}. Read it as byte[] to see what is stored", error);
        }
    }

    public static KeyEdit Put(string key, byte[] value, TimeSpan? expiry) => expiry <= TimeSpan.Zero
        ? throw new ArgumentOutOfRangeException(nameof(expiry), expiry, "an expiry must be positive, or null for never")
        : new KeyEdit(Key(key)) { Value = value, Lifetime = expiry };

    /// <summary>Refuses a type in which a missing key would look like a stored 0 or false.</summary>
    public static void RequireNullable<T>()
    {
        if (default(T) is not null)
            throw new ArgumentException($"{typeof(T).Name} cannot be null for a missing key; read {typeof(T).Name}?");
    }
}
