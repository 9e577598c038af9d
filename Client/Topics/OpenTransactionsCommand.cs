using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary><c>transactions</c>.</summary>
internal static class OpenTransactionsCommand
{
    public static Command Create(CommandContext context)
    {
        Argument<string?> prefix = CommandParts.Optional("PREFIX", "beginning of the transactional ids (default: all)");
        var command = new Command("transactions", "Lists the open transactions of Kafka's producers, largest first.")
        {
            prefix,
        };
        return command.Does(
            context, [], [new("Client transactions", "SIZE is the memory that each holds on every replica")],
            (parsed, topics) => ListAsync(topics, parsed.GetValue(prefix) ?? ""));
    }

    private static async Task<int> ListAsync(TopicOperations topics, string prefix)
    {
        List<TransactionDescription> found = await TransactionListing
            .ReadAsync(topics.Cluster.Topics.Client, prefix, withIdle: false, topics.Stop).ConfigureAwait(false);
        TransactionDescription[] open = [.. found.OrderByDescending(one => one.Bytes)];
        topics.Print(() => TableOf(open), open.Select(JsonOf));
        return ExitCodes.Ok;
    }

    private static string TableOf(TransactionDescription[] open)
    {
        TextTable table = new("ID", "SIZE", "PARTITIONS", "BEGAN", "TIMEOUT");
        foreach (TransactionDescription one in open)
        {
            table.Add(
                KeyText.Printable(one.TransactionalId), FindingText.Size(one.Bytes), $"{one.PartitionCount}",
                TimerRules.TextOf(one.BeginMicros), $"{one.TimeoutMs} ms");
        }
        return table.ToString();
    }

    private static JsonObject JsonOf(TransactionDescription open) => new()
    {
        ["transactional_id"] = open.TransactionalId,
        ["bytes"] = open.Bytes,
        ["partitions"] = open.PartitionCount,
        ["has_offsets"] = open.HasOffsets,
        ["began"] = TimerRules.TextOf(open.BeginMicros),
        ["timeout_ms"] = open.TimeoutMs,
    };
}
