using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Chorus.Common.Client;

namespace Chorus.Tests.Client;

/// <summary>Values are read at least as far as System.Text.Json reads them with its options for the web.</summary>
public sealed class JsonNamesTests
{
    [Theory]
    [InlineData("""{"id":1,"gr\u00f6\u00dfe":5}""")]
    [InlineData("""{"id":1,"GRÖßE":5}""")]
    [InlineData("""{"id":"1"}""")]
    [InlineData("""{"id":1,"shelfId":2,"shelf_id":3}""")]
    [InlineData("""{"id":1,"shelf_id":"top"}""")]
    public void Other_spellings_are_read(string json) => AssertReadAsOnTheWeb<Shoe>(json);

    [Theory]
    [InlineData("""{"type":"card","card":4242}""")]
    [InlineData("""{"type":"gift","data":{"id":7}}""")]
    [InlineData("""{"type":3,"data":{"cents":500}}""")]
    public void The_discriminator_chooses_the_members(string json) => AssertReadAsOnTheWeb<Payment>(json);

    [Fact]
    public void A_type_that_keeps_foreign_members_gets_its_own_in_another_case() =>
        Assert.Equal(1, JsonStateSerializer.Default.ReadValue<Open>("""{"id":1}"""u8, isStrict: false).Id);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void It_keeps_a_member_in_another_case_whose_value_does_not_fit(bool isStrict)
    {
        Open read = JsonStateSerializer.Default.ReadValue<Open>("""{"id":"abc","Shoe":{"shelf_id":3}}"""u8, isStrict);

        Assert.Equal("abc", read.Others!["id"].GetString());
        Assert.Equal(3, read.Shoe!.ShelfId);
        Assert.Throws<JsonException>(() => JsonStateSerializer.Default.ReadValue<Open>("""{"Id":"a"}"""u8, isStrict));
    }

    private static void AssertReadAsOnTheWeb<T>(string json) => Assert.Equal(
        JsonSerializer.Deserialize<T>(json, JsonSerializerOptions.Web),
        JsonStateSerializer.Default.ReadValue<T>(Encoding.UTF8.GetBytes(json), isStrict: false));

    private sealed record Shoe(int Id, int Größe, int ShelfId);

    private sealed record Amount(int Cents);

    [JsonPolymorphic(TypeDiscriminatorPropertyName = "type")]
    [JsonDerivedType(typeof(ByCard), "card")]
    [JsonDerivedType(typeof(Gift), "gift")]
    [JsonDerivedType(typeof(Cash), 3)]
    private record Payment
    {
        [JsonIgnore]
        public string Type => GetType().Name;
    }

    private sealed record ByCard(int Card) : Payment;

    private sealed record Gift(Shoe Data) : Payment;

    private sealed record Cash(Amount Data) : Payment;

    private sealed record Open(int Id, Shoe? Shoe)
    {
        [JsonExtensionData]
        public Dictionary<string, JsonElement>? Others { get; set; }
    }
}
