using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>
/// Keys and values as people write them: any bytes, as <see cref="ByteText"/>, or hexadecimal with <c>-hex</c>.
/// </summary>
internal sealed class KeyText(bool hex)
{
    public bool IsHex => hex;

    /// <summary>Bytes of what somebody wrote.</summary>
    /// <exception cref="ChorusException">Not hexadecimal, though it should be; or not what was typed.</exception>
    public byte[] Read(string text, string what)
    {
        if (!hex)
        {
            return ByteText.TryEncode(text, out byte[]? bytes)
                ? bytes
                : throw ChorusException.Usage(
                    $"{what} '{ByteText.Show(text)}' is not valid UTF-8, so its bytes cannot be read exactly",
                    "Write it in UTF-8, or in hexadecimal if the command has -hex.");
        }
        try
        {
            return Convert.FromHexString(text);
        }
        catch (FormatException)
        {
            throw ChorusException.Usage(
                $"{what} '{ByteText.Show(text)}' is not hexadecimal",
                "With -hex write two digits 0-9, a-f for each byte.");
        }
    }

    /// <summary>Bytes of a key.</summary>
    /// <exception cref="ChorusException">The same; or it is empty.</exception>
    public byte[] ReadKey(string text) => Read(text, "key") is { Length: > 0 } key
        ? key
        : throw ChorusException.Usage("the key is empty", "A key must have at least one byte.");

    /// <summary>Reads the value of <c>-ttl</c>.</summary>
    /// <exception cref="ChorusException">It is no number of seconds.</exception>
    public static TimeSpan ReadLifetime(string text) =>
        TimeText.Seconds(text) is { } seconds and > 0 and < 1e10
            // Rounded to zero, it would remove the key at once.
            ? TimeSpan.FromSeconds(Math.Max(seconds, 0.001))
            : throw ChorusException.Usage(
                $"-ttl: '{ByteText.Show(text)}' is not a positive number of seconds",
                "Write -ttl 60, -ttl 0.5 or -ttl 1h30m");

    /// <summary>Text of bytes that are to be shown; of those that are no UTF-8 each as <c>\xfc</c>.</summary>
    public string Show(ReadOnlySpan<byte> bytes) =>
        hex ? Convert.ToHexStringLower(bytes) : ByteText.Show(ByteText.Decode(bytes));

    /// <summary>The same without control characters, which would break a line or command a terminal.</summary>
    public string OneLine(ReadOnlySpan<byte> bytes) => Printable(Show(bytes));

    /// <summary>Replaces the control characters of a text.</summary>
    public static string Printable(string text) => CommandErrors.Printable(text);

    /// <summary>Adds bytes to JSON: as text, or under a name that ends in <c>_hex</c> where they are none.</summary>
    public void Add(Utf8JsonWriter json, string name, ReadOnlySpan<byte> bytes)
    {
        if (!hex && Utf8.IsValid(bytes))
            json.WriteString(name, bytes);
        else
            json.WriteString(hex ? name : name + "_hex", Convert.ToHexStringLower(bytes));
    }
}
