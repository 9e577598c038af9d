using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using CsCheck;

namespace Chorus.Tests.Properties;

public sealed class TransactionProperties
{
    private static readonly Gen<byte[]> Bytes = Property.Bytes("\"'\\ ()=#{}[]\n\ta-", 1, 10);
    private static readonly Gen<string> Text = Property.Text(4, "a", " ", "\"", "'", "\\", "}", "]", ")", "é");

    private static readonly Gen<JsonNode> Json = Gen.Recursive<JsonNode>((depth, inner) =>
    {
        Gen<JsonNode> array = inner.Array[0, 3].Select(items => (JsonNode)new JsonArray(items));
        Gen<JsonNode> map = Gen.Select(Text, inner, (name, value) => (JsonNode)new JsonObject { [name] = value });
        Gen<JsonNode> atom = Gen.OneOf(Text.Select(text => (JsonNode)text), Gen.Int.Select(number => (JsonNode)number));
        return depth >= 4 ? atom : Gen.OneOf(array, map, atom);
    });

    [Fact]
    public void Quoted_keys_and_values_arrive_byte_for_byte() => Gen.Select(Bytes, Bytes).Holds(2000, input =>
    {
        (string key, string value) =
            (WordReader.Quote(ByteText.Decode(input.Item1)), WordReader.Quote(ByteText.Decode(input.Item2)));
        IReadOnlyList<KeyEdit> steps = Read($"value({key}) = {value}", $"set {key} {value}", $"del {key}");
        Assert.Equal([KvEdit.Check, KvEdit.Put, KvEdit.Delete], steps.Select(step => step.Edit));
        Assert.All(steps, step => Assert.Equal(input.Item1, step.Key.ToArray()));
        Assert.Equal(input.Item2, steps[0].Expected!.Value.ToArray());
        Assert.Equal(input.Item2, steps[1].Value.ToArray());
    });

    [Fact]
    public void JSON_is_stored_as_it_was_written() => Gen.Select(Json, Gen.Bool).Holds(1000, input =>
    {
        string json = input.Item2 ? $"{{ \"a\": {Answer.Line(input.Item1)} }}" : $"[{Answer.Line(input.Item1)}]";
        IReadOnlyList<KeyEdit> steps = Read($"value(k) = {json}", $"put k {json} -ttl 5");
        Assert.Equal(json, Encoding.UTF8.GetString(steps[0].Expected!.Value.Span));
        Assert.Equal(json, Encoding.UTF8.GetString(steps[1].Value.Span));
    });

    [Fact]
    public void Any_line_is_a_step_or_is_refused_with_its_number() => Gen.Select(
        Gen.OneOf("set k ", "set ", "del ", "value(", "version(k) = ", "exists(", "set k v -ttl "),
        Property.Text(
            7, "k", " ", ")", "=", "\"", "'", "\\", "{", "}", "[", "]", "0", ".", "1", "9999999999",
            "0.00000001", "\0"))
        .Holds(5000, input =>
        {
            try
            {
                KeyEdit step = Assert.Single(Read(input.Item1 + input.Item2));
                Assert.False(step.Key.IsEmpty);
                // A lifetime of zero would delete the key that the line sets.
                Assert.False(step.Lifetime <= TimeSpan.Zero);
            }
            catch (ChorusException refusal)
            {
                Assert.Contains("line 1 ", refusal.Message, StringComparison.Ordinal);
            }
        });

    private static IReadOnlyList<KeyEdit> Read(params string[] lines)
    {
        var reader = new TransactionReader(new KeyText(hex: false));
        Array.ForEach(lines, reader.Add);
        return reader.Finish();
    }
}
