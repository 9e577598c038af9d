using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary><c>topic</c>.</summary>
internal sealed class TopicCommands(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();

    private readonly FlagOption<int?> _partitions = Flag.Value<int?>(
        "partitions", "N", "number of partitions; raising it moves keys to other partitions (a new topic: 1)",
        text => Flag.ParseNumber("-partitions", text, 1, TopicLimits.PartitionsMax), null, null).WithoutVariable();

    private readonly FlagOption<TimeSpan?> _age = Flag.Value<TimeSpan?>(
        "age", "DURATION", "remove older messages, such as 12h; or none (a new topic: none)",
        text => TopicWords.Age(text), null, null).WithoutVariable();

    private readonly FlagOption<long?> _size = Flag.Value<long?>(
        "size", "SIZE",
        "remove the oldest messages above this size, such as 500M; or none (a new topic: none; -until-consumed: 1G)",
        text => TopicWords.Size(text), null, null).WithoutVariable();

    private readonly FlagOption<bool> _untilConsumed = Flag.Switch(
        "until-consumed", "remove messages only when all consumers have committed them; a full topic refuses publishes")
        .WithoutVariable();

    private readonly FlagOption<TopicCompression?> _compression = Flag.Value<TopicCompression?>(
        "compression", "KIND",
        "producer: keep what Kafka's producers have compressed; zstd: compress all messages; or none "
            + "(a new topic: producer)",
        text => TopicWords.Compression(text), null, null).WithoutVariable();

    private readonly FlagOption<bool> _compact = Flag.Switch(
        "compact", "keep the newest message of each key; lifts -age 7d and -size 1G")
        .WithoutVariable();

    private readonly FlagOption<TimeSpan?> _compactWithin = Flag.Value<TimeSpan?>(
        "compact-within", "DURATION",
        "with -compact: remove replaced messages this soon; or none, to wait until half would go (a new topic: none)",
        text => TopicWords.Age(text, "-compact-within"), null, null).WithoutVariable();

    private readonly FlagOption<TimeSpan?> _tombstoneAge = Flag.Value<TimeSpan?>(
        "tombstone-age", "DURATION",
        "with -compact: keep tombstones this long, for readers that are under way; or none, for ever (a new topic: 1d)",
        text => TopicWords.Age(text, "-tombstone-age"), null, null).WithoutVariable();

    public Command Create() => new("topic", "Creates, shows, changes and deletes topics.")
    {
        New(), List().AlsoCalled("ls"), Show().AlsoCalled("describe"), Set(), Trim(), Delete(),
        ArchiveCommands.Erase(context), ArchiveCommands.AcceptLoss(context),
    };

    private static bool Fits(TopicOptions wanted, TopicOptions actual) => actual == new TopicOptions
    {
        Partitions = wanted.Partitions ?? actual.Partitions,
        Age = wanted.Age ?? actual.Age,
        Bytes = wanted.Bytes ?? actual.Bytes,
        UntilConsumed = wanted.UntilConsumed ?? actual.UntilConsumed,
        Compression = wanted.Compression ?? actual.Compression,
        Compact = wanted.Compact ?? actual.Compact,
        CompactWithin = wanted.CompactWithin ?? actual.CompactWithin,
        TombstoneAge = wanted.TombstoneAge ?? actual.TombstoneAge,
    };

    // With the defaults that a description leaves out.
    private static TopicOptions AllOptionsOf(TopicDescription topic) => topic.Options with
    {
        Compression = topic.Compression,
        Compact = topic.Options.Compact ?? false,
        CompactWithin = topic.Options.CompactWithin ?? TimeSpan.Zero,
        TombstoneAge = topic.Options.TombstoneAge ?? TimeSpan.FromMilliseconds(CompactionSettings.DefaultTombstoneMs),
    };

    private static async Task RequireCompactionAsync(TopicOperations topics, string name, TopicOptions options)
    {
        if (options is { CompactWithin: null, TombstoneAge: null } or { Compact: true })
            return;
        TopicDescription? topic = await topics.Topic(name).DescribeAsync(topics.Stop).ConfigureAwait(false);
        if ((options.Compact ?? topic?.Options.Compact) != true)
            throw ChorusException.Usage("-compact-within and -tombstone-age are for compacted topics", "Add -compact");
    }

    private Option[] SettingFlags =>
        [_partitions, _age, _size, _untilConsumed, _compression, _compact, _compactWithin, _tombstoneAge];

    private TopicOptions OptionsOf(ParseResult parsed) => new()
    {
        Partitions = parsed.GetValue(_partitions),
        Age = parsed.GetValue(_age),
        Bytes = parsed.GetValue(_size),
        UntilConsumed =
            parsed.GetResult(_untilConsumed) is { Implicit: false } ? parsed.GetValue(_untilConsumed) : null,
        Compression = parsed.GetValue(_compression),
        Compact = parsed.GetResult(_compact) is { Implicit: false } ? parsed.GetValue(_compact) : null,
        CompactWithin = parsed.GetValue(_compactWithin),
        TombstoneAge = parsed.GetValue(_tombstoneAge),
    };

    private Command New() =>
        new Command(
            "create", "Creates a topic. If it exists with the given settings, nothing changes. The first publish "
                + "creates a topic with the defaults.")
        {
            _topic,
        }
            .Does(
                context, SettingFlags,
                [
                    new("Client topic create orders -partitions 4 -age 30d -size 20G", "keep 30 days, up to 20 GiB"),
                    new("Client topic create jobs -until-consumed", "a work queue"),
                    new("Client topic create events -compression zstd", "store its messages compressed"),
                    new("Client topic create prices -compact", "keep the newest message of each key"),
                ],
                async (parsed, topics) =>
                {
                    string name = parsed.GetRequiredValue(_topic);
                    TopicOptions options = OptionsOf(parsed);
                    await RequireCompactionAsync(topics, name, options).ConfigureAwait(false);
                    if (!await topics.Topic(name).CreateAsync(options, topics.Stop).ConfigureAwait(false))
                    {
                        TopicDescription actual = await topics.DescribeAsync(name).ConfigureAwait(false);
                        if (!Fits(options, AllOptionsOf(actual)))
                        {
                            throw ChorusException.Failed(
                                "exists", $"topic {name} already exists with other settings",
                                "Client topic set changes its limits, and adds partitions");
                        }
                        topics.Warn($"note: topic {name} already exists");
                    }
                    await DiskSpaceCheck.WarnAsync(topics, name).ConfigureAwait(false);
                    return await topics.ShowAsync(name).ConfigureAwait(false);
                });

    private Command List()
    {
        Argument<string?> prefix = CommandParts.Optional("PREFIX", "beginning of the names (default: all topics)");
        return new Command("list", "Shows the topics with their sizes and limits.") { prefix }.Does(
            context, [], [new("Client topic list", "all topics")],
            (parsed, topics) => topics.ListAsync(parsed.GetValue(prefix) ?? ""));
    }

    private Command Show() =>
        new Command("show", "Shows a topic with the offsets of its partitions and consumers.") { _topic }.Does(
            context, [], [new("Client topic show orders", "END is the offset of the next message")],
            (parsed, topics) => topics.ShowAsync(parsed.GetRequiredValue(_topic)));

    private Command Set() =>
        new Command("set", "Changes the limits of a topic. Lower limits remove messages at once.") { _topic }.Does(
            context, SettingFlags,
            [
                new("Client topic set orders -age none -size 100G", "keep the newest 100 GiB"),
                new("Client topic set jobs -until-consumed=false", "remove messages by age and size again"),
            ],
            async (parsed, topics) =>
            {
                (string name, TopicOptions options) = (parsed.GetRequiredValue(_topic), OptionsOf(parsed));
                if (options == new TopicOptions())
                    throw ChorusException.Usage("there is nothing to set", "Pass -age, -size or another setting");
                await RequireCompactionAsync(topics, name, options).ConfigureAwait(false);
                await topics.Topic(name).ConfigureAsync(options, topics.Stop).ConfigureAwait(false);
                await DiskSpaceCheck.WarnAsync(topics, name).ConfigureAwait(false);
                return await topics.ShowAsync(name).ConfigureAwait(false);
            });

    private Command Trim()
    {
        FlagOption<TopicPosition?> before = Flag.Value(
            "before", TopicWords.Positions, "the first message to keep; end removes all",
            TopicCommandParts.PositionOf("-before"), null, null).WithoutVariable().AsRequired();
        FlagOption<int?> partition = TopicCommandParts.PartitionFlag("only this partition (default: all)");
        return new Command(
            "trim", "Removes messages from the replicas, consumed or not. Loggers and backups keep their copies. "
                + "Timers stay.")
        {
            _topic,
        }
            .Does(
                context, [before, partition],
                [
                    new("Client topic trim orders -before 1000", "keep the messages from offset 1000 on"),
                    new("Client topic trim orders -before 2h", "keep the last two hours"),
                ],
                async (parsed, topics) =>
                {
                    string name = parsed.GetRequiredValue(_topic);
                    var trim = new TopicStep { Kind = TopicStep.Types.Kind.Trim };
                    TopicClient topic = topics.Topic(name);
                    TopicResult[] results = await topic
                        .MoveAsync(trim, parsed.GetValue(before)!, parsed.GetValue(partition), topics.Stop)
                        .ConfigureAwait(false);
                    if (results.Sum(result => (long)result.DroppedJobs) is > 0 and long jobs)
                        topics.Warn($"note: removed {Plural.Grouped(jobs, "unfinished job")}");
                    return await topics.ShowAsync(name).ConfigureAwait(false);
                });
    }

    private Command Delete() =>
        new Command("delete", "Deletes a topic with its messages, consumers and timers.") { _topic }.Does(
            context, [], [new("Client topic delete orders", "also succeeds if it does not exist")],
            async (parsed, topics) =>
            {
                TopicClient topic = topics.Topic(parsed.GetRequiredValue(_topic));
                return topics.TellDeleted(await topic.DeleteAsync(topics.Stop).ConfigureAwait(false), topic.Name);
            });
}
