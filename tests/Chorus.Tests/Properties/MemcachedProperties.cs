using System.Text;
using Chorus.Tests.Doors;
using CsCheck;

namespace Chorus.Tests.Properties;

[Collection(DoorServers.Collection)]
public sealed class MemcachedProperties(DoorServers servers)
{
    [Fact]
    public void Any_value_comes_back_however_its_request_is_split() => Gen.Select(
        Property.Text(6, "\r\n", "\n", "END", "get a", "\0", "\u0080", " ", new string('x', 1020)), Gen.UInt, Gen.Bool,
        Gen.Int[3, 3000])
        .Holds(60, input =>
        {
            (string value, uint flags, bool isMeta, int chunk) = input;
            string head = isMeta ? $"ms property {value.Length} F{flags}" : $"set property {flags} 0 {value.Length}";
            using TextLine client = servers.Memcached();
            foreach (char[] part in $"{head}\r\n{value}\r\nget property\r\ndelete property\r\n".Chunk(chunk))
                client.Send(new string(part));
            client.Expect(isMeta ? "HD\r\n" : "STORED\r\n");
            client.Expect($"VALUE property {flags} {value.Length}\r\n{value}\r\nEND\r\nDELETED\r\n");
        });

    [Fact]
    public void No_request_line_breaks_the_connection_or_its_framing()
    {
        string[] numbers = ["", "0", "1", "-1", "+1", "4294967296", "9223372036854775807", "18446744073709551615", "x"];
        Gen<string> number = Gen.OneOf(numbers);
        Gen<string> flag = Gen.Select(Gen.Char["bcfhkqstvCDFJMNOT?"], number, (name, token) => name + token);
        Gen<string> words = Gen.OneOf(number, flag, Gen.Const("noreply")).Array[0, 3]
            .Select(all => string.Join(' ', all));
        Gen<string> plain = Gen.Select(
            Gen.OneOf("get", "gat 1", "incr", "decr", "touch", "delete", "mg", "md", "ma", "me", "stats", "x"),
            words,
            (command, rest) => $"{command} property/k {rest}\r\n");
        Gen<string> meta = words.Select(rest => $"ms property/k 1 {rest}\r\n7\r\n");
        Gen<string> classic = Gen.Select(
            Gen.OneOf("set", "add", "append"), number.Where(text => text != "").Array[2],
            (command, two) => $"{command} property/k {two[0]} {two[1]} 1\r\n7\r\n");
        Gen.OneOf(plain, meta, classic).Holds(400, request =>
        {
            using TextLine client = servers.Memcached();
            var answers = new StringBuilder();
            string line = client.Ask($"{request}delete property/k noreply\r\nmn\r\n");
            // An empty line is the end of the connection.
            for (; line is not ("MN" or ""); line = client.Ask(""))
                answers.AppendLine(line);
            Assert.True(line == "MN", $"closed after: {answers}");
            Assert.DoesNotContain("SERVER_ERROR", answers.ToString(), StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData("\u0080\0\0\u0001")]
    [InlineData("\u0080\n\0\0")]
    public void A_binary_request_ends_the_connection_even_if_it_holds_a_newline(string request)
    {
        using TextLine client = servers.Memcached();
        client.Send(request);
        client.ExpectEnd();
    }
}
