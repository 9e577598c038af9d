using System.Diagnostics;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary><c>Client watch</c>: after a cursor, or from its start on, which leaves out what came before.</summary>
internal sealed class ClientWatcher(Run run, World world, bool fromLog)
    : ProgramWatcher(run, world, fromLog ? "Client watch -cursor" : "Client watch")
{
    public override bool IsComplete => fromLog;

    protected override Process Start() => World.Programs.Start(
        World.Programs.PathOf("Client"),
        [
            "watch", Store.Prefix, "-servers", World.Kv.Servers, "-o", "json",
            .. fromLog ? ["-cursor", Cursor!] : Array.Empty<string>(),
        ]);

    protected override void Take(string line)
    {
        JsonNode change = JsonNode.Parse(line)!;
        string key = (string)change["key"]!;
        if (!fromLog)
            Mirror.Doubt(key);
        Mirror.Change(key, (string?)change["value"]);
        Cursor = (string?)change["cursor"] ?? Cursor;
    }

    protected override Ending Ended(int exitCode, string errors) =>
        exitCode == 3 ? Ending.Outage
        : errors.Contains("\"other_log\"") ? Ending.OtherLog
        : errors.Contains("\"gap\"") || errors.Contains("\"outcome_unknown\"") ? Ending.Gap
        : throw new ViolationException($"it ends with exit code {exitCode}: {errors}");
}
