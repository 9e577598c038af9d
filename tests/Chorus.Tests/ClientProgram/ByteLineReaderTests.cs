using System.Text;
using Chorus.Client.Commands;
using Chorus.Common.Protocol;

namespace Chorus.Tests.ClientProgram;

public sealed class ByteLineReaderTests
{
    [Fact]
    public void Lines_have_the_bytes_that_were_written()
    {
        Assert.Equal(
            ["set a Grüße", ByteText.Decode([(byte)'b', 0xfc]), "c"],
            Lines([.. "set a Grüße\r\n"u8, (byte)'b', 0xfc, (byte)'\n', .. "c"u8]));
    }

    [Fact]
    public void A_byte_order_mark_says_how_a_file_is_to_be_read()
    {
        Assert.Equal(
            ["set a ü", "b"], Lines([.. Encoding.Unicode.Preamble, .. Encoding.Unicode.GetBytes("set a ü\nb")]));
        Assert.Equal(
            ["set a ü", $"b{ByteText.Lost}"], Lines([.. Encoding.UTF8.Preamble, .. "set a ü\nb"u8, 0xfc]));
    }

    private static List<string> Lines(byte[] input)
    {
        using var reader = new ByteLineReader(new MemoryStream(input));
        List<string> lines = [];
        while (reader.ReadLine() is { } line)
            lines.Add(line);
        return lines;
    }
}
