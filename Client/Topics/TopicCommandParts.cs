using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Topics;

/// <summary>What the commands for topics have in common.</summary>
/// <remarks>Their flags have no variables: most of the names mean something else to other commands.</remarks>
internal static class TopicCommandParts
{
    /// <summary>More than any listing has.</summary>
    public const int NoLimit = 1_000_000_000;

    /// <summary>The flag that shortens a listing, which is otherwise complete.</summary>
    public static FlagOption<int> LimitFlag(string items) => Flag.Value(
        "limit", "N", $"most {items} to print (default: all)", text => Flag.ParseNumber("-limit", text, 1, NoLimit),
        NoLimit, null).WithoutVariable();

    public static Argument<string> TopicArgument() => new("TOPIC") { Description = "name of the topic" };

    public static FlagOption<int?> PartitionFlag(string help) =>
        Flag.Value<int?>("partition", "N", help, text => TopicWords.Partition(text), null, null).WithoutVariable();

    /// <summary>Reads the value of a flag that names a position.</summary>
    public static Func<string, TopicPosition?> PositionOf(string flag) => text => TopicWords.Position(flag, text);

    /// <summary>Gives a command the flags of a cluster, and an action whose failures become errors.</summary>
    public static Command Does(
        this Command command, CommandContext context, IEnumerable<Option> flags, CommandExample[] examples,
        Func<ParseResult, TopicOperations, Task<int>> run) =>
        command.WithFlags([.. context.ClusterFlags, .. flags]).WithExamples(examples).Does(async (parsed, stop) =>
        {
            await using ClusterAccess cluster = context.Open(parsed, stop);
            var topics = new TopicOperations(
                context.Terminal, cluster, context.AnswerFor(parsed), context.KeyTextFor(parsed), stop);
            return await TopicErrors.GuardAsync(run(parsed, topics)).ConfigureAwait(false);
        });
}
