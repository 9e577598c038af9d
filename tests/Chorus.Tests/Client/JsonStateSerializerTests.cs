using System.Text;
using System.Text.Json.Serialization;
using Chorus.Common.Client;

namespace Chorus.Tests.Client;

public sealed class JsonStateSerializerTests
{
    [Fact]
    public void Tuples_fields_and_named_derived_types_arrive_as_they_were_sent()
    {
        Assert.Equal((7, 500L), Travel((7, 500L)));
        Assert.Equal((7, "a"), Travel<(int, string)?>((7, "a")));
        Assert.Equal(500, Travel(new Fields { Amount = 500 }).Amount);
        Assert.Equal(new Deposit(5), Travel<Command>(new Deposit(5)));
        Assert.Equal(new Derivable(4), Travel(new Derivable(4)));
    }

    [Fact]
    public void A_command_that_would_lose_a_part_is_refused_by_its_name()
    {
        Expect("JsonDerivedType(typeof(Reset)", () => Travel<Unnamed>(new Reset()));
        Expect("JsonDerivedType(typeof(Reset)", () => Travel<Unnamed[]>([new Reset()]));
        Expect("Mixed.Amount", () => Travel(new Mixed { Amount = 5 }));
        Expect("Closed.Items", () => Travel(new Closed { Items = { 1 } }));
        Expect("Item1", () => StateBytes.WriteRequest(new JsonStateSerializer(new()), (7, 0)));
    }

    [Fact]
    public void A_type_with_properties_keeps_the_bytes_of_earlier_versions() => Assert.Equal(
        """{"Name":"a"}""", Encoding.UTF8.GetString(JsonStateSerializer.Default.Write(new Mixed { Amount = 5 })));

    private static T Travel<T>(T value) =>
        JsonStateSerializer.Default.Read<T>(StateBytes.WriteRequest(JsonStateSerializer.Default, value));

    private static void Expect(string words, Func<object> send) =>
        Assert.Contains(words, Assert.Throws<ArgumentException>(send).Message, StringComparison.Ordinal);

    [JsonDerivedType(typeof(Deposit), "deposit")]
    private abstract record Command;

    private sealed record Deposit(long Amount) : Command;

    private record Unnamed;

    private sealed record Reset : Unnamed;

    private sealed record Derivable(int Number)
    {
        public int Square { get; } = Number * Number;
    }

    private sealed class Fields
    {
        public long Amount;
    }

    private sealed class Mixed
    {
        public long Amount;

        public string Name { get; set; } = "a";
    }

    private sealed class Closed
    {
        public List<int> Items { get; } = [];
    }
}
