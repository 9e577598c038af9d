using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>
/// Runs the dead letters of a consumer again. It commits each letter in the record that replays it, so it can be
/// interrupted and repeated.
/// </summary>
/// <remarks>
/// To publish many, it joins a consumer of their topic. Jobs are reopened one by one.
/// </remarks>
internal sealed class DeadLetterReplay(TopicOperations topics, string topic, string consumer)
{
    private const int RecordLettersMax = 100;
    private const int RecordBytesMax = 512 << 10;
    private const int WarningsMax = 20;
    private const string PlainMessageCode = "plain_message";
    private const string PublishCure =
        "Pass -all, without -alone, to publish for all consumers, or -to TOPIC to publish elsewhere";

    // The last message of each partition, while the next one may be its second half.
    private readonly Dictionary<OwnedPartition, StoredMessage> _undecided = [];
    private TopicClient _source = null!;
    private int _partitions;
    private long _replayed;

    /// <summary>The topic of the letters; null for the one that a shared consumer uses, or else the default.</summary>
    public string? Source { get; init; }

    /// <summary>The topic that gets them; null for the one that they came from.</summary>
    public string? Target { get; init; }

    /// <summary>Whether the topic's other consumers may get the messages a second time.</summary>
    public bool ReachesAllConsumers { get; init; }

    /// <summary>Whether the jobs go back to their own queue alone, instead of being published.</summary>
    public bool Reopens { get; set; }

    /// <summary>The offset at which the one job to replay has failed; null for all jobs.</summary>
    public ulong? Job { get; init; }

    /// <summary>The partition of that job.</summary>
    public uint? Partition { get; init; }

    private string TargetName => Target ?? topic;

    // A worker chooses its dead-letter topic, and may write other messages there. Unless the operator has made a choice
    // too, a replay must not publish those with the operator's rights to a topic that the worker may only consume.
    private bool TakesPlainMessages =>
        Source is not null || Target is not null || _source.Name == JobRules.DeadLettersOf(topic, consumer);

    public async Task<int> RunAsync()
    {
        TopicDescription origin = await topics.DescribeAsync(topic).ConfigureAwait(false);
        string? used = origin.Consumers.FirstOrDefault(one => one.Name == consumer)?.DeadLetters;
        string usual = JobRules.DeadLettersOf(topic, consumer);
        _source = topics.Topic(Source ?? used ?? usual);
        if (Source is null && _source.Name != usual)
            topics.Warn($"note: reading {_source.Name}, which got the last dead letter; -dead-letters names another");
        TopicDescription? letters = Source is null
            ? await _source.DescribeAsync(topics.Stop).ConfigureAwait(false)
            : await topics.DescribeAsync(Source).ConfigureAwait(false);
        Check(origin, letters);
        _partitions = origin.Partitions.Count;
        DeadJobs jobs = await new ConsumerAdmin(topics.Cluster.Topics, topic, consumer, topics.Stop)
            .OpenDeadJobsAsync(_source.Name).ConfigureAwait(false);
        try
        {
            await ReplayAsync(jobs, letters).ConfigureAwait(false);
        }
        catch (NotReopenedException refusal)
        {
            throw ChorusException.Failed("not_reopened", refusal.Message, PublishCure);
        }
        catch (Exception error) when (_replayed > 0 && error is not ChorusException { Code: PlainMessageCode })
        {
            topics.Warn($"note: {Summary()}; the same command continues after them");
            throw;
        }
        topics.Answer.Tell(Summary(), () => new JsonObject
        {
            ["topic"] = topic,
            ["consumer"] = consumer,
            ["dead_letters"] = _source.Name,
            ["to"] = TargetName,
            ["replayed"] = _replayed,
            ["reopened"] = Reopens,
        });
        return ExitCodes.Ok;
    }

    private string Summary() => $"replayed {_replayed} dead letter{(_replayed == 1 ? "" : "s")} to {TargetName}"
        + (Reopens ? $", for consumer {consumer} alone" : "");

    private void Check(TopicDescription origin, TopicDescription? letters)
    {
        if (letters is null && origin.Consumers.All(one => one.Name != consumer))
        {
            throw ChorusException.Failed(
                "no_consumer", $"topic {topic} has no consumer {consumer}", $"Client consumer list {topic} shows all");
        }
        if (TargetName == _source.Name)
            throw ChorusException.Usage($"the letters would go back to {TargetName}", "Name two different topics");
        if (DeadLetters.AreInDifferentSlots(topics.Cluster.Topics.Client, _source.Name, TargetName))
        {
            throw ChorusException.Failed(
                "other_slot", $"in a sharded store, {TargetName} needs the same {{tag}} as {_source.Name}",
                "Pass -to with a name that has this tag");
        }
    }

    private async Task ReplayAsync(DeadJobs jobs, TopicDescription? letters)
    {
        if (!Reopens && !ReachesAllConsumers && Target is null)
            Reopens = jobs.ReopensByDefault();
        if (Reopens)
            jobs.CheckReopening();
        else
            await CheckPublishingAsync(jobs).ConfigureAwait(false);
        if (Job is { } offset)
        {
            DeadLetter letter = await jobs.FindAsync(Partition, offset).ConfigureAwait(false);
            await (Reopens ? jobs.ReopenAsync(letter) : jobs.PublishAsync(letter, TargetName)).ConfigureAwait(false);
            _replayed = 1;
        }
        else if (letters is null)
            topics.Warn($"note: there is no topic {_source.Name}; -dead-letters names another one");
        else if (Reopens)
            await ReopenAllAsync(jobs).ConfigureAwait(false);
        else
            await PublishAllAsync(jobs, letters).ConfigureAwait(false);
    }

    private async Task CheckPublishingAsync(DeadJobs jobs)
    {
        jobs.CheckTarget(TargetName);
        if (TargetName != topic || jobs.OtherConsumers.Length == 0 || ReachesAllConsumers)
            return;
        string cure = await jobs.CanReopenAsync(Partition, Job).ConfigureAwait(false)
            ? $"Run {CommandThatReopens()} to reach only that queue. Or pass -all to reach all consumers"
            : "Pass -all to accept that";
        throw ChorusException.Failed(
            "other_consumers", jobs.RepeatWarning, $"{cure}, or -to TOPIC to publish elsewhere");
    }

    private string CommandThatReopens() => $"Client consumer replay {topic} {consumer}"
        + (Source is null ? "" : $" -dead-letters {Source}")
        + (Job is null ? "" : $" -job {Job}")
        + (Partition is null ? "" : $" -partition {Partition}")
        + " -alone";

    // A job that is refused must not hold up the later ones.
    private async Task ReopenAllAsync(DeadJobs jobs)
    {
        long refused = 0;
        bool needsPublish = false;
        await jobs.DrainAsync(async letter =>
        {
            try
            {
                await jobs.ReopenAsync(letter).ConfigureAwait(false);
                _replayed++;
                return true;
            }
            catch (Exception error) when (error is NotReopenedException or TopicException { Error: TopicError.NoJob })
            {
                needsPublish |= error is NotReopenedException;
                if (++refused <= WarningsMax)
                    topics.Warn($"warning: {error.Message}");
                return false;
            }
        }).ConfigureAwait(false);
        if (refused == 0)
            return;
        string cause = $"{Plural.Grouped(refused, "dead letter")} could not be replayed";
        throw needsPublish
            ? ChorusException.Failed("not_reopened", $"{cause} for consumer {consumer} alone", PublishCure)
            : ChorusException.Failed("no_job", cause, $"See Client consumer jobs {topic} {consumer}");
    }

    // Up to the ends that it has seen first, because a letter that fails again comes back.
    private async Task PublishAllAsync(DeadJobs jobs, TopicDescription letters)
    {
        string reader = JobRules.ReplayerOf(topic, consumer);
        TopicGapException? lost = null;
        var options = new ConsumeOptions { StopAtEnd = true, OnGap = gap => lost ??= gap };
        await foreach ((List<StoredMessage> page, OwnedPartition owned) in
            new ConsumerLoop(_source, reader, options).ReadAsync(topics.Stop).ConfigureAwait(false))
        {
            if (letters.Partitions.ElementAtOrDefault((int)owned.Number) is not { } range)
                continue;
            page.RemoveAll(message => message.Offset >= range.End);
            if (page.Count > 0 && owned.TryBegin((ulong)page[^1].Offset + 1))
                await PublishPageAsync(jobs, page, owned, range).ConfigureAwait(false);
        }
        ConsumerDescription? reached = await topics.FindConsumerAsync(_source.Name, reader).ConfigureAwait(false);
        if (reached is null || reached.Offsets.Zip(letters.Partitions).Any(pair => pair.First < pair.Second.End))
        {
            throw ChorusException.Failed(
                "fenced", "another replay of these dead letters is running, or was killed a moment ago",
                $"Try again in {options.Lease.TotalSeconds:0} s");
        }
        if (lost is not null)
        {
            throw ChorusException.Failed(
                "gap", $"not all dead letters could be replayed: {lost.Message}", "All that remain were replayed");
        }
    }

    private async Task PublishPageAsync(
        DeadJobs jobs, List<StoredMessage> page, OwnedPartition owned, PartitionDescription range)
    {
        if (_undecided.Remove(owned, out StoredMessage before))
            page.Insert(0, before);
        List<TopicStep> publishes = [];
        int bytes = 0;
        for (int i = 0; i < page.Count; i++)
        {
            StoredMessage stored = page[i];
            if (i + 1 == page.Count && stored.Offset + 1 < range.End)
            {
                _undecided[owned] = stored;
                await CommitAsync(owned, stored.Offset, publishes).ConfigureAwait(false);
                return;
            }
            TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
            LetterOrigin? origin = DeadLetters.TakeOrigin(message);
            if (origin is not null && i + 1 < page.Count && DeadLetters.AreSplit(stored, page[i + 1]))
                message = TopicMessage.Parser.ParseFrom(page[++i].Bytes.Span);
            // A Logger still serves the letters that an operator has trimmed to discard them.
            if (stored.Offset < range.First || owned.Assignment.Skipped.Contains((ulong)stored.Offset))
                continue;
            if (origin is not null && (origin.Topic != topic || origin.Consumer != consumer))
            {
                await jobs.KeepForAsync(origin.Topic, origin.Consumer).ConfigureAwait(false);
                continue;
            }
            if (origin is null && !TakesPlainMessages)
            {
                await CommitAsync(owned, stored.Offset, publishes).ConfigureAwait(false);
                throw ChorusException.Failed(
                    PlainMessageCode,
                    $"{Summary()}, but the message at offset {stored.Offset} of partition {stored.Partition} of "
                        + $"{_source.Name} is no dead letter",
                    "Pass -alone, or -job OFFSET, to replay only dead jobs. To publish the other messages too, pass "
                        + $"-dead-letters {_source.Name}");
            }
            TopicStep publish = DeadLetters.ReplayOf(TargetName, message, origin, _partitions);
            if (publishes.Count == RecordLettersMax || bytes + publish.Messages.Length > RecordBytesMax)
            {
                await CommitAsync(owned, stored.Offset, publishes).ConfigureAwait(false);
                publishes = [];
                bytes = 0;
            }
            publishes.Add(publish);
            bytes += publish.Messages.Length;
        }
        await CommitAsync(owned, page[^1].Offset + 1, publishes).ConfigureAwait(false);
    }

    // Not cancelled by Ctrl-C, so that the count is right. After a fenced commit the loop reads the letters again.
    private async Task CommitAsync(OwnedPartition owned, long offset, List<TopicStep> publishes)
    {
        topics.Stop.ThrowIfCancellationRequested();
        CommitOutcome outcome = await RunningMember
            .CommitAsync(owned, (ulong)offset, new CommitEffects(null, publishes), CancellationToken.None)
            .ConfigureAwait(false);
        if (outcome == CommitOutcome.Committed)
            _replayed += publishes.Count;
    }
}
