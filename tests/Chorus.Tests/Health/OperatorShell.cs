using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Health;

/// <summary>An operator who runs <c>Client</c> against real servers, reads findings and follows their cures.</summary>
internal sealed class OperatorShell : IDisposable
{
    public ProgramRun Program { get; } = new()
    {
        Connect = ClusterAccess.Connect,
        Reach = new PortProbe { Patience = Waiting.Patience },
    };

    /// <summary>Sends the following commands to a server, and waits until its cluster has a leader.</summary>
    public void Use(string server)
    {
        Program.Set("CHORUS_SERVERS", server);
        Program.Set("CHORUS_TIMEOUT", "30");
        Waiting.Poll(() => Program.Run("status") is 0 or 4 && Program.Out.Contains("leader  "), "a leader");
    }

    public string In(string name) => Path.Combine(Program.Folder, name);

    /// <summary>Runs a line that must succeed.</summary>
    public void Run(string line, string input = "") =>
        Assert.True(Program.RunWithInput(input, line.Split(' ')) == 0, $"{line}: {Program.Error}");

    /// <summary>Waits until <c>doctor</c> reports a code, and returns the message and the cure.</summary>
    public string Await(string code)
    {
        JsonNode? found = null;
        Waiting.Poll(() => (found = Find(code)?.FirstOrDefault()) is not null, code);
        return $"{found!["message"]}. {found["cure"]}";
    }

    public void AwaitGone(string code) => Waiting.Poll(() => Find(code) is [], $"the end of {code}");

    /// <summary>Runs a command that a text prints, with values for its words in capitals.</summary>
    public void Follow(string text, string command, params string[] values)
    {
        Assert.Contains($"Client {command}", text);
        var left = new Queue<string>(values);
        string[] words = [.. command.Split(' ').Select(word => word.All(char.IsUpper) ? left.Dequeue() : word)];
        // A change of members or of the leader may be told to try again.
        Waiting.Poll(() => Program.Run(words) == 0, command);
    }

    /// <summary>The findings with a code; null if no server has responded.</summary>
    public JsonNode[]? Find(string code) => Program.Run("doctor", "-o", "json") is 0 or 4
        ? [.. JsonNode.Parse(Program.Out)!["findings"]!.AsArray().Where(one => (string?)one!["code"] == code)!]
        : null;

    public void Dispose() => Program.Dispose();
}
