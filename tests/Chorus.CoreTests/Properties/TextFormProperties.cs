using System.Buffers;
using System.Text;
using Chorus.Common.Protocol;
using CsCheck;

namespace Chorus.Tests.Properties;

public sealed class TextFormProperties
{
    // A part that another one follows cannot hold the separator, also not together with its closing bracket.
    private static readonly Gen<string> Last = Property.Bytes("[]-a ", 0, 8).Select(Encoding.Latin1.GetString);
    private static readonly Gen<string> Inner = Last.Where(text => !text.Contains("]-[", StringComparison.Ordinal));
    private static readonly Gen<string> Key = Inner.Where(text => text.Length > 0);

    [Fact]
    public void Bracketed_parts_arrive_as_they_were_written() =>
        Gen.Select(Key, Inner, Last, Gen.Long).Holds(2000, input =>
        {
            (string key, string expected, string value, long delta) = input;
            Assert.Equal((key, "", value, 0), Parts($"set-[{key}]-[{value}]"));
            Assert.Equal((key, expected, value, 0), Parts($"cas-[{key}]-[{expected}]-[{value}]"));
            Assert.Equal((key, "", "", delta), Parts($"incr-[{key}]-[{delta}]"));
            Assert.Equal((key, "", "", 1), Parts($"incr-[{key}]"));
            Assert.Equal((key + value, "", "", 0), Parts($"get-[{key}{value}]"));
            Assert.Equal((key + value, "", "", 0), Parts($"delete-[{key}{value}]"));
        });

    [Fact]
    public void Any_frame_is_a_command_or_is_refused_in_printable_text() =>
        Gen.Select(
            Gen.OneOf("get-", "set-", "cas-", "incr-", "delete-", "set", ""),
            Property.Text(8, "[", "]", "-", "]-[", "a", "1", "\u001b", "\u00ff", "99999999999999999999"))
        .Holds(5000, input =>
        {
            var command = new ArrayBufferWriter<byte>();
            TextCommandKind kind = TextCommand.Parse(
                Encoding.Latin1.GetBytes(input.Item1 + input.Item2), command, out string message, out string cure);
            if (kind == TextCommandKind.Invalid)
            {
                Assert.Equal(0, command.WrittenCount);
                Assert.Matches("^[ -~]+\\z", message);
                Assert.NotEmpty(cure);
            }
            else
                Assert.NotEmpty(KvCommand.Parser.ParseFrom(command.WrittenSpan).Key);
        });

    private static (string Key, string Expected, string Value, long Delta) Parts(string frame)
    {
        var bytes = new ArrayBufferWriter<byte>();
        Assert.NotEqual(
            TextCommandKind.Invalid, TextCommand.Parse(Encoding.Latin1.GetBytes(frame), bytes, out _, out _));
        KvCommand command = KvCommand.Parser.ParseFrom(bytes.WrittenSpan);
        return (
            command.Key.ToString(Encoding.Latin1), command.Expected.ToString(Encoding.Latin1),
            command.Value.ToString(Encoding.Latin1), command.Delta);
    }
}
