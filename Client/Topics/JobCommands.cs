using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Client.Topics;

/// <summary>The commands under <c>consumer</c> for jobs that fail.</summary>
internal sealed class JobCommands(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();
    private readonly Argument<string> _name = new("NAME") { Description = "name of the consumer" };

    private readonly FlagOption<int?> _partition =
        TopicCommandParts.PartitionFlag("the partition of the job, if the topic has several");

    private readonly FlagOption<string?> _deadLetters =
        TopicFlag("dead-letters", "the topic of the letters (default: a work queue's own, or {TOPIC}.NAME.dead)");

    private readonly FlagOption<string?> _key = KeyFlag("only the jobs of this key, in a queue with order by key");

    public Command Pause() =>
        Named("pause", "Hands out no more messages of a consumer. Those that are running may finish.").Does(
            context, [_key, context.Hex],
            [
                new("Client consumer pause jobs mail", "while the mail server is down"),
                new("Client consumer pause payments ledger -key ann", "the other keys go on"),
            ],
            (parsed, topics) => PauseAsync(parsed, topics, pauses: true));

    public Command Resume() => Named("resume", "Lets a paused consumer go on.").Does(
        context, [_key, context.Hex], [new("Client consumer resume jobs mail", "its workers need no restart")],
        (parsed, topics) => PauseAsync(parsed, topics, pauses: false));

    public Command Purge()
    {
        FlagOption<string?> key = KeyFlag("the key whose jobs are purged").AsRequired();
        FlagOption<bool> discard =
            Flag.Switch("discard", "drop the jobs without dead letters; this cannot be undone").WithoutVariable();
        const string Description = "Makes dead letters of all unfinished jobs of one key, even of running ones, in a "
            + "queue with order by key. If it is interrupted, the key stays paused until you repeat it or resume the "
            + "key.";
        return Named("purge", Description).Does(
            context, [key, discard, _deadLetters, context.Hex],
            [new("Client consumer purge payments ledger -key ann", "replay can run them later")],
            (parsed, topics) => PurgeAsync(parsed, topics, parsed.GetValue(key)!, parsed.GetValue(discard)));
    }

    public Command List()
    {
        FlagOption<string?> state =
            Flag.Value<string?>("state", string.Join('|', ListedJob.States), "only these jobs", StateOf, null, null)
                .WithoutVariable();
        FlagOption<int> limit = TopicCommandParts.LimitFlag("jobs");
        return Named(
            "jobs", "Lists the jobs of a consumer that were handed out and are not done. TIME is when the lease or the "
                + "delay ends, or when the job has died. ERROR says why its last attempt has failed.")
            .Does(
                context, [state, limit, _deadLetters],
                [
                    new("Client consumer jobs jobs mail -state delayed", "the jobs that wait for a retry, and why"),
                    new("Client consumer jobs jobs mail -state dead", "the dead letters"),
                ],
                (parsed, topics) => ListAsync(parsed, topics, parsed.GetValue(state), parsed.GetValue(limit)));
    }

    public Command Retry()
    {
        FlagOption<ulong?> job = JobFlag("only the job at this offset (default: all)");
        return Named("retry", "Ends the delay of jobs that wait for a retry.").Does(
            context, [job, _partition],
            [
                new("Client consumer retry jobs mail", "after an outage"),
                new("Client consumer retry jobs mail -job 42", "one job"),
            ],
            async (parsed, topics) =>
            {
                uint count = await AdminOf(parsed, topics).RetryAsync(PartitionOf(parsed), parsed.GetValue(job))
                    .ConfigureAwait(false);
                return Tell(parsed, topics, $"{Plural.Are(count, "job")} due now", "retried", count);
            });
    }

    public Command GiveUp()
    {
        FlagOption<ulong?> job = JobFlag("the offset of the job").AsRequired();
        return Named("give-up", "Makes a job a dead letter now, even if it is running.").Does(
            context, [job, _partition, _deadLetters],
            [new("Client consumer give-up jobs mail -job 42", "it then no longer holds the topic's later messages")],
            async (parsed, topics) =>
            {
                string letters = await DeadLettersOfAsync(parsed, topics).ConfigureAwait(false);
                ulong offset = parsed.GetValue(job)!.Value;
                await AdminOf(parsed, topics).GiveUpAsync(PartitionOf(parsed), offset, letters).ConfigureAwait(false);
                return Tell(parsed, topics, $"job {offset} is now a dead letter in {letters}", "dead_letters", letters);
            });
    }

    public Command Replay()
    {
        FlagOption<bool> all = Flag.Switch("all", "publish to TOPIC although its other consumers get the messages too")
            .WithoutVariable();
        FlagOption<bool> alone =
            Flag.Switch("alone", "give the jobs back to this work queue alone, and publish nothing").WithoutVariable();
        FlagOption<string?> to = TopicFlag("to", "publish to this topic (default: TOPIC)");
        FlagOption<ulong?> job = JobFlag("only the job that has failed at this offset of TOPIC (default: all)");
        const string Description = "Runs the dead letters of a consumer again, each of them once. It publishes them to "
            + "TOPIC. If that has other consumers, choose -alone, -all or -to; in a queue with order, and beside "
            + "another work queue, -alone is the default.";
        return Named("replay", Description).Does(
            context, [alone, all, to, _deadLetters, job, _partition],
            [
                new("Client consumer replay orders kitchen", "after the cause is fixed"),
                new("Client consumer replay orders kitchen -alone", "other consumers do not get them again"),
                new("Client consumer replay orders kitchen -to '{orders}.retry'", "publish them elsewhere"),
            ],
            (parsed, topics) =>
            {
                if (PartitionOf(parsed) is not null && parsed.GetValue(job) is null)
                    throw ChorusException.Usage("-partition requires -job", "Name the job, or replay all");
                if (parsed.GetValue(alone) && (parsed.GetValue(all) || parsed.GetValue(to) is not null))
                    throw ChorusException.Usage("-alone cannot be used with -all or -to", "Pass only one of them");
                return new DeadLetterReplay(topics, TopicOf(parsed), NameOf(parsed))
                {
                    Source = parsed.GetValue(_deadLetters),
                    Target = parsed.GetValue(to),
                    Reopens = parsed.GetValue(alone),
                    ReachesAllConsumers = parsed.GetValue(all),
                    Job = parsed.GetValue(job),
                    Partition = PartitionOf(parsed),
                }.RunAsync();
            });
    }

    public Command Discard()
    {
        FlagOption<ulong?> job = JobFlag("the job that has failed at this offset of TOPIC");
        FlagOption<bool> all = Flag.Switch("all", "all dead letters of the consumer").WithoutVariable();
        return Named("discard", "Removes dead letters without running them. This cannot be undone.").Does(
            context, [job, _partition, all, _deadLetters],
            [new("Client consumer discard jobs mail -job 42", "a job that can never succeed")],
            (parsed, topics) => (parsed.GetValue(job), parsed.GetValue(all)) switch
            {
                ({ } offset, false) => DiscardAsync(parsed, topics, offset),
                (null, true) when PartitionOf(parsed) is null => DiscardAsync(parsed, topics, offset: null),
                _ => throw ChorusException.Usage(
                    "it is not clear which dead letters to discard",
                    "Give either -job OFFSET, with its -partition if the topic has several, or -all"),
            });
    }

    private static FlagOption<string?> TopicFlag(string name, string help) =>
        Flag.Value<string?>(name, "TOPIC", help, text => TopicWords.Name("topic", text), null, null).WithoutVariable();

    private static FlagOption<string?> KeyFlag(string help) =>
        Flag.Value<string?>("key", "KEY", help, text => text, null, null).WithoutVariable();

    private static ByteString BytesOf(TopicOperations topics, string key) =>
        ByteString.CopyFrom(topics.Text.Read(key, "key"));

    private static FlagOption<ulong?> JobFlag(string help) => Flag.Value<ulong?>(
        "job", "OFFSET", help, text => (ulong)Flag.ParseNumber("-job", text, 0, long.MaxValue), null, null)
        .WithoutVariable();

    private static string StateOf(string text) => ListedJob.States.Contains(text)
        ? text
        : throw ChorusException.Usage("-state: no job has that state", $"Choose {string.Join(", ", ListedJob.States)}");

    private static string TableOf(IEnumerable<ListedJob> jobs)
    {
        TextTable table = new("STATE", "PARTITION", "JOB", "ATTEMPT", "TIME", "ERROR");
        foreach (ListedJob job in jobs)
        {
            table.Add(
                job.State, $"{job.Partition}", $"{job.Offset}", job.Attempt is null ? "-" : $"{job.Attempt}",
                (job.Due ?? job.Died)?.ToString("yyyy-MM-ddTHH:mm:ssZ", CultureInfo.InvariantCulture) ?? "-",
                KeyText.Printable(OnOneLine(job.Error ?? "-")));
        }
        return table.ToString();
    }

    private static string OnOneLine(string text) => text.ReplaceLineEndings(" ").Replace('\t', ' ');

    private Command Named(string name, string description) => new(name, description) { _topic, _name };

    private string TopicOf(ParseResult parsed) => TopicWords.Name("topic", parsed.GetRequiredValue(_topic));

    private string NameOf(ParseResult parsed) => TopicWords.Name("consumer", parsed.GetRequiredValue(_name));

    private uint? PartitionOf(ParseResult parsed) => (uint?)parsed.GetValue(_partition);

    private ConsumerAdmin AdminOf(ParseResult parsed, TopicOperations topics) =>
        new(topics.Cluster.Topics, TopicOf(parsed), NameOf(parsed), topics.Stop);

    private async Task<string> DeadLettersOfAsync(ParseResult parsed, TopicOperations topics) =>
        parsed.GetValue(_deadLetters) ?? await AdminOf(parsed, topics).FindDeadLettersAsync().ConfigureAwait(false);

    private async Task<int> PauseAsync(ParseResult parsed, TopicOperations topics, bool pauses)
    {
        ConsumerAdmin admin = AdminOf(parsed, topics);
        if (parsed.GetValue(_key) is { } key)
            await admin.PauseKeyAsync(BytesOf(topics, key), pauses).ConfigureAwait(false);
        else
            await admin.PauseAsync(pauses).ConfigureAwait(false);
        return Tell(parsed, topics, "OK", "paused", pauses);
    }

    private async Task<int> PurgeAsync(ParseResult parsed, TopicOperations topics, string key, bool discards)
    {
        string letters = await DeadLettersOfAsync(parsed, topics).ConfigureAwait(false);
        KeyPurge purge =
            await AdminOf(parsed, topics).PlanPurgeAsync(BytesOf(topics, key), letters).ConfigureAwait(false);
        try
        {
            await purge.RunAsync(discards).ConfigureAwait(false);
        }
        catch (Exception) when (purge.Count > 0)
        {
            topics.Warn($"note: {Summary()}; the key stays paused until you repeat the command, or resume the key");
            throw;
        }
        return Tell(parsed, topics, Summary(), "purged", purge.Count);

        string Summary() => discards
            ? $"discarded {Plural.Grouped(purge.Count, "job")}"
            : $"moved {Plural.Grouped(purge.Count, "job")} to {letters}";
    }

    private async Task<int> ListAsync(ParseResult parsed, TopicOperations topics, string? state, int limit)
    {
        string letters = await DeadLettersOfAsync(parsed, topics).ConfigureAwait(false);
        List<ListedJob> jobs = await AdminOf(parsed, topics).ListAsync(state, letters).Take(limit + 1)
            .ToListAsync(topics.Stop).ConfigureAwait(false);
        topics.Print(() => TableOf(jobs.Take(limit)), jobs.Take(limit).Select(job => job.ToJson()));
        if (jobs.Count > limit)
            topics.Warn("note: there are more; raise -limit, or choose a -state");
        return ExitCodes.Ok;
    }

    private async Task<int> DiscardAsync(ParseResult parsed, TopicOperations topics, ulong? offset)
    {
        string source = await DeadLettersOfAsync(parsed, topics).ConfigureAwait(false);
        DeadJobs jobs = await AdminOf(parsed, topics).OpenDeadJobsAsync(source).ConfigureAwait(false);
        long count = 0;
        if (offset is { } job)
            await UseAsync(await jobs.FindAsync(PartitionOf(parsed), job).ConfigureAwait(false)).ConfigureAwait(false);
        else
            await jobs.DrainAsync(UseAsync).ConfigureAwait(false);
        return Tell(parsed, topics, $"discarded {Plural.Grouped(count, "dead letter")}", "discarded", count);

        async Task<bool> UseAsync(DeadLetter letter)
        {
            await jobs.DiscardAsync(letter).ConfigureAwait(false);
            count++;
            return true;
        }
    }

    private int Tell(ParseResult parsed, TopicOperations topics, string text, string field, JsonNode value)
    {
        topics.Answer.Tell(
            text, () => new JsonObject { ["topic"] = TopicOf(parsed), ["consumer"] = NameOf(parsed), [field] = value });
        return ExitCodes.Ok;
    }
}
