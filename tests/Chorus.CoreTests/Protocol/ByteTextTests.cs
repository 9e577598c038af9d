using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Protocol;

public sealed class ByteTextTests
{
    [Fact]
    public void All_bytes_come_back_as_they_were()
    {
        var random = new Random(11);
        byte[] pieces =
            [0x00, 0x0a, 0x41, 0x7f, 0x80, 0xbf, 0xc3, 0xa4, 0xe2, 0x82, 0xac, 0xed, 0xb2, 0xf0, 0x9f, 0xff];
        for (int i = 0; i < 20_000; i++)
        {
            byte[] bytes = new byte[random.Next(12)];
            for (int at = 0; at < bytes.Length; at++)
                bytes[at] = pieces[random.Next(pieces.Length)];
            string text = ByteText.Decode(bytes);
            Assert.True(ByteText.TryEncode(text, out byte[]? back));
            Assert.Equal(bytes, back);
            Assert.Equal(System.Text.Unicode.Utf8.IsValid(bytes), ByteText.IsText(text));
        }
    }

    [Fact]
    public void Text_stays_what_it_is()
    {
        const string text = "Grüße \uFFFD 🙂";
        Assert.Equal(text, ByteText.Decode(Encoding.UTF8.GetBytes(text)));
        Assert.Equal(text, ByteText.Show(text));
        Assert.Equal(@"Gr\xfc\xdfe 🙂", ByteText.Show(
            ByteText.Decode([(byte)'G', (byte)'r', 0xfc, 0xdf, (byte)'e', .. " 🙂"u8])));
    }

    [Fact]
    public void What_stands_for_no_bytes_is_refused()
    {
        Assert.False(ByteText.TryEncode("a\uD800", out _));
        Assert.False(ByteText.TryEncode($"a{ByteText.Lost}b", out _));
    }
}
