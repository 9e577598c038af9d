using System.Buffers;
using System.Text;
using Chorus.Client.Commands;

namespace Chorus.Tests.Past;

public sealed class CsvRowsTests
{
    [Theory]
    [InlineData("a, b", "\"a, b\",")]
    [InlineData("", "\"\",")]
    [InlineData("-12.5", "\"-12.5\",")]
    [InlineData("é \"x\"\ny", "\"é \"\"x\"\"\ny\",")]
    [InlineData("=1", "\"'=1\",\"0x3d31\"")]
    [InlineData(" @a", "\"' @a\",\"0x204061\"")]
    [InlineData("-1+1", "\"'-1+1\",\"0x2d312b31\"")]
    [InlineData("a;=1", "\"a;'=1\",\"0x613b3d31\"")]
    [InlineData("\u001b[", ",\"0x1b5b\"")]
    public void A_value_is_no_formula_and_has_its_bytes_beside_it_if_its_text_is_not_exact(string value, string cells)
    {
        var output = new ArrayBufferWriter<byte>();
        new CsvRows(output).AddBytes(Encoding.UTF8.GetBytes(value));
        Assert.Equal(cells, Encoding.UTF8.GetString(output.WrittenSpan));
    }
}
