using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>What <c>Client export -consistent</c> printed, and the cursor of that state.</summary>
internal sealed record Export(List<(string Key, string Value)> Entries, string Cursor)
{
    public static async Task<Export> TakeAsync(World world)
    {
        Status leader = await world.Kv.LeaderStatusAsync();
        Output output = await world.Kv.ClientAsync("export", Store.Prefix, "-consistent");
        return new Export(
            [
                .. from line in output.Text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                   let entry = JsonNode.Parse(line)!
                   select ((string)entry["key"]!, (string)entry["value"]!),
            ],
            $"{new Guid(leader.ClusterId.Span)}/{Regex.Match(output.Errors, @"index (\d+)").Groups[1].Value}/0");
    }
}
