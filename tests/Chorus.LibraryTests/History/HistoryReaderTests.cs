using Chorus.Common.History;

namespace Chorus.Tests.History;

public sealed class HistoryReaderTests
{
    [Fact]
    public void A_call_and_its_answer_are_one_operation()
    {
        RecordedHistory history = Read(
            """{"process":0,"type":"invoke","op":"write","key":"x","value":5,"time":100}""",
            """{"process":"b","type":"invoke","op":"cas","key":"x","value":[5,"six"],"time":110}""",
            """{"process":"nemesis","type":"info","op":"kill","value":"node1","time":115,"until":118}""",
            """{"process":0,"type":"info","op":"write","key":"x","value":5,"time":120,"error":"timeout"}""",
            "",
            """{"process":"b","type":"ok","op":"cas","value":false,"was":null,"time":130}""",
            """{"process":0,"type":"invoke","f":"increment","key":"n","value":2,"time":140}""",
            """{"process":0,"type":"ok","value":7,"time":150}""",
            """{"process":0,"type":"invoke","op":"read","key":"x","time":160}""");
        Assert.Equal(
            ["write 5: no answer", "write six if 5: no, it is nothing", "add 2: 7", "read: no answer"],
            history.Operations.Select(operation => operation.ToString()));
        Assert.Equal([(100, long.MaxValue), (110, 130), (140, 150), (160, long.MaxValue)], history.Operations.Select(
            operation => (operation.CalledAt, operation.ReturnedAt)));
        Assert.Equal(new HistoryNote(115, "kill node1", 118), Assert.Single(history.Notes));
        Assert.Equal("timeout", history.Operations[0].Error);
        Assert.True(history.HasTimes);
    }

    [Fact]
    public void Times_with_a_fraction_are_seconds_and_without_times_the_lines_count()
    {
        string[] lines =
        [
            """{"process":0,"type":"invoke","op":"read","time":12}""",
            """{"process":0,"type":"ok","value":null,"time":12.5}""",
        ];
        HistoryOperation operation = Assert.Single(Read(lines).Operations);
        Assert.Equal((12_000_000_000, 12_500_000_000), (operation.CalledAt, operation.ReturnedAt));

        operation = Assert.Single(Read([.. lines.Select(line => line.Split(",\"time\"")[0] + "}")]).Operations);
        Assert.Equal((1, 2), (operation.CalledAt, operation.ReturnedAt));
    }

    [Theory]
    [InlineData("{", "line 2: invalid JSON at byte 1")]
    [InlineData("7", "line 2: this is not a JSON object")]
    [InlineData("""{"type":"invoke","op":"read"}""", "line 2: 'process' is missing")]
    [InlineData("""{"process":1,"op":"read"}""", "line 2: 'type' is missing")]
    [InlineData("""{"process":1,"type":"begin","op":"read"}""", "line 2: unknown type 'begin'")]
    [InlineData("""{"process":1,"type":"invoke"}""", "line 2: 'op' is missing")]
    [InlineData("""{"process":1,"type":"invoke","op":"swap"}""", "line 2: unknown op 'swap'")]
    [InlineData("""{"process":1,"type":"invoke","op":"cas","value":3}""", "line 2: a cas needs two values")]
    [InlineData("""{"process":1,"type":"ok","value":3}""", "line 2: process 1 has no pending operation to complete")]
    [InlineData("""{"process":0,"type":"invoke","op":"read"}""",
        "line 2: process 0 starts an operation before its last")]
    [InlineData("""{"process":1,"type":"invoke","op":"read","time":3}""", "line 2: some lines have a time")]
    [InlineData("""{"process":1,"type":"invoke","op":"increment","value":"x"}""", "line 2: 'x' is not an integer")]
    public void A_wrong_line_is_named_with_what_belongs_there(string line, string cause)
    {
        HistoryFormatException error = Assert.Throws<HistoryFormatException>(
            () => Read("""{"process":0,"type":"invoke","op":"read"}""", line));
        Assert.StartsWith(cause, error.Message, StringComparison.Ordinal);
        Assert.NotEmpty(error.Cure);
    }

    private static RecordedHistory Read(params string[] lines) =>
        HistoryReader.Read(new StringReader(string.Join('\n', lines)));
}
