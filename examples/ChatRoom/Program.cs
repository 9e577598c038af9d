// A chat on topics, in the terminal and in the browser.
//
//   dotnet run --project examples/ChatRoom -- -nick ada -http 8080
//
//   -config FILE  the replicas, by rep and svrIps as in client-config.toml, which is the default
//   -nick NAME    -room ROOM    -from INDEX: begin with that line    -http PORT: serve the page as well
//
// In the terminal: a line says itself. /join ROOM [INDEX], /nick NAME, /quit.
using System.Runtime.InteropServices;
using Chorus.Common.Client;
using Chorus.Examples.ChatRoom;
using Tomlyn;

string Flag(string name, string otherwise) =>
    Array.IndexOf(args, name) is var at and >= 0 && at + 1 < args.Length ? args[at + 1] : otherwise;

string file = Flag("-config", "client-config.toml");
Settings settings = TomlSerializer.Deserialize<Settings>(
    File.ReadAllText(file), new TomlSerializerOptions { PropertyNameCaseInsensitive = true, SourceName = file })!;
if (settings.Rep != 0 && settings.Rep != settings.SvrIps.Length)
{
    Console.Error.WriteLine(
        $"{file}: rep is {settings.Rep}, but svrIps lists {settings.SvrIps.Length}. Make the two agree.");
    return 2;
}

string nick = Flag("-nick", Environment.UserName), room = Flag("-room", "lobby");
using var stop = new CancellationTokenSource();
Console.CancelKeyPress += (_, pressed) =>
{
    pressed.Cancel = true;
    stop.Cancel();
};
// The web host takes SIGTERM, and leaves it to the program to end.
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
{
    signal.Cancel = true;
    stop.Cancel();
});
await using var rooms = new Rooms(string.Join(',', settings.SvrIps));
int port = int.Parse(Flag("-http", "0"));
Task page = port > 0 ? Page.ServeAsync(rooms, port, stop.Token) : Task.CompletedTask;
CancellationTokenSource listening = Join(Flag("-from", "0"));

while (!stop.IsCancellationRequested && await ReadLineAsync() is { } line && line != "/quit")
{
    string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
    if (words is ["/nick", var name])
        nick = name;
    else if (words is ["/join", var other, .. var from])
    {
        listening.Cancel();
        room = other;
        listening = Join(from.FirstOrDefault("0"));
    }
    else if (line.StartsWith('/'))
        Console.WriteLine("commands: /join ROOM [INDEX], /nick NAME, /quit");
    else if (words.Length > 0 && await SayAsync(line) is { } error)
        Console.WriteLine($"not said: {error}");
}
if (port != 0 && Console.IsInputRedirected)
    await page;
stop.Cancel();
await page;
return 0;

async Task<string?> SayAsync(string text)
{
    try
    {
        return await rooms.SayAsync(room, nick, text, stop.Token);
    }
    catch (OperationCanceledException)
    {
        return "the program was stopped before the cluster answered";
    }
}

CancellationTokenSource Join(string from)
{
    var left = CancellationTokenSource.CreateLinkedTokenSource(stop.Token);
    _ = PrintAsync(room, TopicPosition.At(uint.TryParse(from, out uint index) ? index : 0), left.Token);
    return left;
}

async Task PrintAsync(string where, TopicPosition from, CancellationToken left)
{
    try
    {
        await foreach (Line line in rooms.ListenAsync(where, from, left))
            Console.WriteLine(Printable($"{line.Index,8} {line.Time:HH:mm} <{line.Nick}> {line.Text}"));
    }
    catch (OperationCanceledException)
    {
        // Left the room.
    }
}

// What others say must not steer the terminal.
static string Printable(string text) => string.Concat(text.Select(one => char.IsControl(one) ? ' ' : one));

async Task<string?> ReadLineAsync()
{
    Task<string?> line = Task.Run(Console.ReadLine);
    await Task.WhenAny(line, Task.Delay(Timeout.Infinite, stop.Token));
    return line.IsCompleted ? await line : null;
}

/// <summary>The part of the configuration that a chat needs. Replies come on the same connection: no udpport.</summary>
internal sealed record Settings
{
    public int Rep { get; init; }
    public string[] SvrIps { get; init; } = ["127.0.0.1:11000"];
}
