using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Doors;

/// <summary>Positions of <c>/watch</c>, as a library for server-sent events sees them, and of the command.</summary>
[Collection(DoorServers.Collection)]
public sealed class WatchRouteTests(DoorServers servers) : IDisposable
{
    private readonly CancellationTokenSource _stop = new(TimeSpan.FromMinutes(1));
    private readonly KvClient _kv = new(servers.ClientAddress);

    public void Dispose()
    {
        _kv.DisposeAsync().AsTask().Wait();
        _stop.Dispose();
    }

    [Fact]
    public async Task A_library_can_resume_before_the_first_change()
    {
        SseItem<string> first = await WatchAsync("early/", null).FirstAsync();
        Assert.Equal("position", first.EventType);
        await _kv.SetAsync("early/1", "x");
        SseItem<string> missed = await WatchAsync("early/", first.EventId).FirstAsync(one => one.EventType == "set");
        Assert.Contains("early/1", missed.Data);
    }

    [Theory]
    [InlineData("11111111-2222-3333-4444-555555555555/1/0000000000000007")]
    [InlineData("4000000000")]
    [InlineData("18446744073709551615")]
    public async Task A_position_of_another_log_gets_a_reset_and_then_the_keys(string id)
    {
        await _kv.SetAsync("reset/1", "x");
        SseItem<string>[] events =
            await WatchAsync("reset/", id).Where(one => one.EventType != "position").Take(2).ToArrayAsync();
        Assert.Equal(["reset", "set"], events.Select(one => one.EventType));
        Assert.Contains("other_log", events[0].Data);
    }

    [Fact]
    public async Task Many_streams_that_resume_at_different_places_get_each_later_change_once()
    {
        List<ulong> indexes = [];
        for (int i = 0; i < 100; i++)
            indexes.Add((await _kv.SetAsync("many/key", "x")).Index);
        Task<ulong[]>[] streams =
        [
            .. indexes.Select((from, at) => WatchAsync("many/", $"{from}").Where(one => one.EventType == "set")
                .Select(one => ulong.Parse(one.EventId!, null)).Take(119 - at).ToArrayAsync().AsTask()),
        ];
        for (int i = 0; i < 20; i++)
            indexes.Add((await _kv.SetAsync("many/key", "x")).Index);
        Assert.All(await Task.WhenAll(streams), (seen, at) => Assert.Equal(indexes[(at + 1)..], seen));
    }

    [Fact]
    public async Task The_command_ends_after_a_transaction_and_continues_at_its_cursor()
    {
        KeyEdit[] edits = [new("cli/a"u8.ToArray()), new("cli/b"u8.ToArray()), new("elsewhere"u8.ToArray())];
        ulong index = (await _kv.EditAsync(edits)).Index;
        await _kv.SetAsync("cli/c", "x");
        using var program = new ProgramRun { Connect = ClusterAccess.Connect };
        JsonNode[] changes = Watch("-from", $"{index}");
        Assert.Equal(
            [("cli/a", true), ("cli/b", null)], changes.Select(one => ((string)one["key"]!, (bool?)one["more"])));
        Assert.Equal(2, Watch("-cursor", (string)changes[0]["cursor"]!).Length);
        Assert.Equal("cli/c", (string)Assert.Single(Watch("-cursor", (string)changes[1]["cursor"]!))["key"]!);
        Assert.Equal(1, Run("-cursor", $"{Guid.NewGuid()}/1/0"));
        Assert.Contains("other_log", program.Error);

        int Run(params string[] start) => program.RunWithInput(
            "", ["watch", "cli/", "-count", "1", "-o", "json", "-servers", servers.ClientAddress, .. start]);

        JsonNode[] Watch(params string[] start)
        {
            Assert.Equal(0, Run(start));
            return [.. program.Out.TrimEnd('\n').Split('\n').Select(line => JsonNode.Parse(line)!)];
        }
    }

    private async IAsyncEnumerable<SseItem<string>> WatchAsync(string prefix, string? lastId)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, $"watch?prefix={prefix}");
        request.Headers.Accept.ParseAdd("text/event-stream");
        if (lastId is not null)
            request.Headers.Add("Last-Event-ID", lastId);
        using HttpResponseMessage response =
            await servers.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, _stop.Token);
        Stream body = await response.Content.ReadAsStreamAsync(_stop.Token);
        await foreach (SseItem<string> one in SseParser.Create(body).EnumerateAsync(_stop.Token))
            yield return one;
    }
}
