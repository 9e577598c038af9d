using System.Net;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Tests.Doors;
using Chorus.Tests.Kafka;
using Chorus.Tests.LoggerProgram;
using Google.Protobuf;

namespace Chorus.Tests.Access;

[Collection(GuardedServer.Collection)]
[Trait("Needs", "direct-driver")]
public sealed class WriterTests(GuardedServer server)
{
    [Fact]
    public async Task A_change_names_the_key_or_token_that_wrote_it_whatever_the_command_claims()
    {
        const string Key = "own/written";
        var forged = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Set,
            Key = ByteString.CopyFromUtf8(Key),
            Value = ByteString.CopyFromUtf8("1"),
            Writer = "somebody",
        };
        Assert.Equal(Code.Ok, server["limited-writer"].Ask(new Request { Write = forged.ToByteString() }).Code);
        (await server["writer"].SendAsync("PUT", $"/key/{Key}", "2")).EnsureSuccessStatusCode().Dispose();
        using (TextLine memcached = server["service"].Memcached())
            memcached.Ask($"set {Key} 0 0 1\r\n3\r\n", "STORED\r\n");
        await server.Store.DeleteAsync(Key);

        List<PastChange> history = await new KeyValueStore(server.Store.Client).HistoryAsync(Key).ToListAsync();

        Assert.Equal(["limited-writer", "writer", "service", "client"], history.Select(change => change.Writer));
    }

    [Fact]
    public void A_command_from_the_kafka_port_names_its_token()
    {
        using var kafka = new KafkaWire(server.KafkaAddress);
        kafka.LogIn(server["client"].Token);
        kafka.Ask(KafkaApi.CreateTopics, 2, request => request
            .Length(1).String("made-by-kafka").Int32(1).Int16(1).Length(0).Length(0).Int32(60_000).Boolean(false));

        Waiting.Until(
            () => ToolRun.Of("dump", server.Folder, "-o", "table").Output.Split('\n')
                .Any(line => line.Contains("(by client)") && line.Contains("made-by-kafka")),
            "the log names the creator of the topic");
    }

    [Theory]
    [InlineData("/history?key=own/k", HttpStatusCode.OK)]
    [InlineData("/history?prefix=own", HttpStatusCode.Forbidden)]
    [InlineData("/history?key=theirs&at=1", HttpStatusCode.Forbidden)]
    [InlineData("/key/theirs?at=1", HttpStatusCode.Forbidden)]
    public async Task The_past_has_the_rights_of_the_present(string path, HttpStatusCode status)
    {
        using HttpResponseMessage response = await server["limited-reader"].SendAsync("GET", path);
        Assert.True(status == response.StatusCode, await response.Content.ReadAsStringAsync());
    }
}
