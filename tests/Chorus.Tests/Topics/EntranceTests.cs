using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Tests.Kafka;

namespace Chorus.Tests.Topics;

/// <summary>
/// What each port of a replica returns for each state of a partition. The HTTP and Kafka ports read by a call, which
/// <see cref="FetchTests"/> compares with the socket.
/// </summary>
[Collection(KafkaServer.Collection)]
public sealed class EntranceTests(KafkaServer server)
{
    private readonly string _name = KafkaServer.NewName();

    [Theory]
    [InlineData("kept", 1, "Messages to 2", "200 [b]", "messages")]
    [InlineData("at the end", 2, "AtEnd to 2", "200 []", "nothing")]
    [InlineData("beyond the end", 3, "AtEnd to 3", "400 bad_request", "OffsetOutOfRange")]
    [InlineData("trimmed", 0, "Gap to 1", "410 gap", "OffsetOutOfRange")]
    [InlineData("deleted", 2, "TopicGone to 2", "410 topic_gone", "UnknownTopicOrPartition")]
    [InlineData("replaced", 2, "TopicGone to 2", "410 topic_gone", "OffsetOutOfRange")]
    public async Task Each_port_returns_what_this_table_names(
        string state, int offset, string socket, string http, string kafka)
    {
        await using var client = new ChorusClient(Waiting.PatientOptions(server.ClientAddress));
        TopicClient topic = new KeyValueStore(client).Topic(_name);
        await PublishAsync(client, "a", "b");
        ulong id = (await topic.Requests.FindAsync(_name, false, default))!.Id;
        // This version of Kafka's fetch has no id, so only the connection knows which topic it has read.
        using var wire = new KafkaWire(server.Clients.Servers);
        Assert.Equal("messages", ReadOverKafka(wire, 0));
        if (state == "trimmed")
            await topic.TrimAsync(TopicPosition.At(1));
        if (state is "deleted" or "replaced")
            await topic.DeleteAsync();
        if (state == "replaced")
            await PublishAsync(client, "c", "d", "e");

        ReadResult read = await new RemoteSource(client, _name)
            .ReadAsync(new TopicFetch { TopicId = id, Offset = (ulong)offset }, default);

        Assert.Equal(
            (socket, http, kafka),
            ($"{read.Outcome} to {read.Next}", await ReadOverHttpAsync($"{id}_{offset}"), ReadOverKafka(wire, offset)));
    }

    private async Task PublishAsync(ChorusClient client, params string[] values)
    {
        TopicClient topic = new KeyValueStore(client).Topic(_name);
        await topic.CreateAsync();
        foreach (string value in values)
            await topic.PublishAsync(value);
    }

    private async Task<string> ReadOverHttpAsync(string cursor)
    {
        using HttpResponseMessage response = await server.Http.GetAsync($"topic/{_name}/messages?from={cursor}");
        JsonNode body = JsonNode.Parse(await response.Content.ReadAsStringAsync())!;
        if (body["messages"] is not JsonArray messages)
            return $"{(int)response.StatusCode} {body["code"]}";
        return $"{(int)response.StatusCode} [{string.Join(' ', messages.Select(message => message!["value"]))}]";
    }

    private string ReadOverKafka(KafkaWire wire, int offset)
    {
        wire.SendFetch(_name, offset);
        KafkaReader response = wire.Receive();
        // The throttle time, the number of topics, a name, the number of partitions and an index.
        _ = (response.Int32(), response.Int32(), response.String(), response.Int32(), response.Int32());
        var error = (KafkaError)response.Int16();
        if (error != KafkaError.None)
            return $"{error}";
        // The high watermark, the last stable offset and the number of aborted transactions.
        _ = (response.Int64(), response.Int64(), response.Int32());
        return response.Int32() > 0 ? "messages" : "nothing";
    }
}
