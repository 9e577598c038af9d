using Chorus.Common.Client;
using Chorus.Examples.ChatRoom;
using Chorus.Tests;
using Chorus.Tests.Log;

namespace Chorus.ExampleTests;

public sealed class ChatRoomTests
{
    [Fact]
    public async Task Everybody_hears_every_line_once_and_in_the_same_order()
    {
        using var folder = new TemporaryDirectory();
        using var cluster = new RunningReplica("a", folder.Path);
        await using var rooms = new Rooms(cluster.ClientAddress);
        using var deadline = new CancellationTokenSource(Waiting.Patience);
        Task<Line[]> first = HearAsync(rooms, 0, 3, deadline.Token);

        Assert.Null(await rooms.SayAsync("lobby", "ada", "hello", deadline.Token));
        Assert.Null(await rooms.SayAsync("Grüner Salon", "eve", "psst", deadline.Token));
        Assert.Null(await rooms.SayAsync("lobby", "grace", "hello", deadline.Token));
        Assert.Null(await rooms.SayAsync("lobby", "ada", "<b>bye</b>", deadline.Token));

        Line[] heard = await first;
        Assert.Equal(
            ["ada: hello", "grace: hello", "ada: <b>bye</b>"], heard.Select(line => $"{line.Nick}: {line.Text}"));
        // Who comes later, or was away, hears the rest from the topic.
        Assert.Equal(heard[1..], await HearAsync(rooms, heard[0].Index + 1, 2, deadline.Token));
    }

    private static async Task<Line[]> HearAsync(Rooms rooms, long from, int count, CancellationToken stop)
    {
        List<Line> lines = [];
        await foreach (Line line in rooms.ListenAsync("lobby", TopicPosition.At(from), stop))
        {
            lines.Add(line);
            if (lines.Count == count)
                break;
        }
        return [.. lines];
    }
}
