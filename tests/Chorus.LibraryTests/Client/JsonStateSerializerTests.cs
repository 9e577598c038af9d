using System.Text;
using System.Text.Json.Serialization;
using Chorus.Common.Client;

namespace Chorus.Tests.Client;

public sealed partial class JsonStateSerializerTests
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

    [Fact]
    public void A_generated_context_gives_the_bytes_and_the_refusals_of_reflection()
    {
        JsonStateSerializer generated = JsonStateSerializer.For(Generated.Default);
        void Same<T>(T value)
        {
            byte[] bytes = StateBytes.WriteRequest(generated, value);
            Assert.Equal(StateBytes.WriteRequest(JsonStateSerializer.Default, value), bytes);
            Assert.Equal(bytes, generated.Write(generated.Read<T>(bytes)));
        }
        Same((7, 500L));
        Same(new Fields { Amount = 500 });
        Same<Command>(new Deposit(5));
        Same(new Derivable(4));
        Same(new Mixed());
        Same(new Closed());
        Same(5L);
        Expect("JsonDerivedType(typeof(Reset)", () => StateBytes.WriteRequest<Unnamed>(generated, new Reset()));
        Expect("Mixed.Amount", () => StateBytes.WriteRequest(generated, new Mixed { Amount = 5 }));
        Expect("Closed.Items", () => StateBytes.WriteRequest(generated, new Closed { Items = { 1 } }));
    }

    [Fact]
    public void A_type_that_the_context_lacks_is_named_and_not_taken_for_a_bad_value()
    {
        JsonStateSerializer generated = JsonStateSerializer.For(Generated.Default);
        Func<object>[] uses =
            [() => ValueCodec.Encode(generated, new Reset()), () => ValueCodec.Decode<Reset>(generated, "k", "{}"u8)];
        Assert.All(uses, use => Assert.Contains(
            "Reset is not compiled into this program", Assert.ThrowsAny<NotSupportedException>(use).Message));
    }

    [Fact]
    public async Task A_command_whose_answer_the_context_lacks_is_neither_sent_nor_logged()
    {
        JsonStateSerializer generated = JsonStateSerializer.For(Generated.Default);
        var client = new StateClient<long, long, Reset>(null!, generated);
        await Assert.ThrowsAnyAsync<NotSupportedException>(async () => await client.SendAsync(1));

        Common.Replica.IStateMachine machine = new Resetting(generated);
        Assert.Equal(Common.Protocol.Code.BadRequest, machine.Validate("1"u8, out string message));
        Assert.Contains("Reset is not compiled into this program", message);
    }

    private static T Travel<T>(T value) =>
        JsonStateSerializer.Default.Read<T>(StateBytes.WriteRequest(JsonStateSerializer.Default, value));

    private static void Expect(string words, Func<object> send) =>
        Assert.Contains(words, Assert.Throws<ArgumentException>(send).Message, StringComparison.Ordinal);

    private sealed class Resetting(IStateSerializer serializer) : Common.Hosting.StateMachine<long, long, Reset>
    {
        public override IStateSerializer Serializer => serializer;

        public override Reset Apply(long command, Common.Hosting.LogEntry entry) => new();

        public override Reset Query(long query) => new();

        public override byte[]? WriteSnapshot() => null;

        public override void ReadSnapshot(byte[] snapshot)
        {
        }
    }

    [JsonSerializable(typeof((int, long)))]
    [JsonSerializable(typeof(Fields))]
    [JsonSerializable(typeof(Command))]
    [JsonSerializable(typeof(Derivable))]
    [JsonSerializable(typeof(Unnamed))]
    [JsonSerializable(typeof(Mixed))]
    [JsonSerializable(typeof(Closed))]
    private sealed partial class Generated : JsonSerializerContext;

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
