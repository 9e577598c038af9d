using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// Publishes, reopens or discards the dead letters of a consumer, one at a time. Each letter is used up in the record
/// that has its effect, so it is used once.
/// </summary>
/// <param name="requests">The cluster.</param>
/// <param name="topic">The topic in which the jobs have failed, with all its consumers.</param>
/// <param name="consumer">The consumer that has given them up.</param>
/// <param name="letters">Where they are now.</param>
/// <param name="cancellation">Ends the waits.</param>
internal sealed class DeadJobs(
    TopicRequests requests, TopicInfo topic, string consumer, DeadLetterTopic letters, CancellationToken cancellation)
{
    private readonly HashSet<string> _replayers = [];

    /// <summary>The id that the topic must have when a letter is published to it; 0: any.</summary>
    public ulong TopicId { get; init; }

    /// <summary>The consumers that would get a message a second time if its letter were published to the topic.
    /// </summary>
    public string[] OtherConsumers { get; } =
        [.. topic.Consumers.Select(one => one.Name).Where(name => name != consumer && !JobRules.IsReplayer(name))];

    /// <summary>Why a replay needs a choice if there are <see cref="OtherConsumers"/>.</summary>
    public string RepeatWarning =>
        $"the other consumers of topic {topic.Name} would get the messages again: {string.Join(", ", OtherConsumers)}";

    /// <summary>Offers each letter that there is now, the oldest first, and passes those of other consumers.</summary>
    /// <param name="tryUse">Returns whether it has used the letter up.</param>
    public async Task DrainAsync(Func<DeadLetter, Task<bool>> tryUse)
    {
        // Behind a letter that stays, passing others frees nothing, and counts against JobRules.SkippedMax.
        bool hasUsedAll = true;
        await foreach (DeadLetter letter in letters.ReadAllAsync(0, cancellation).ConfigureAwait(false))
        {
            if (letters.IsOwn(letter))
            {
                hasUsedAll &= await tryUse(letter).ConfigureAwait(false);
            }
            else if (hasUsedAll)
            {
                await KeepForAsync(letter.Origin.Topic, letter.Origin.Consumer).ConfigureAwait(false);
                await UseAsync(letter).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Creates the replayer of a consumer, unless it exists. That must precede passing one of its letters, because the
    /// dead-letter topic drops what all its consumers have committed.
    /// </summary>
    public async Task KeepForAsync(string ownerTopic, string owner)
    {
        var kept = new DeadLetterTopic(requests, letters.Name, ownerTopic, owner);
        if (_replayers.Contains(kept.Replayer))
            return;
        await kept.CreateAsync(cancellation).ConfigureAwait(false);
        _replayers.Add(kept.Replayer);
    }

    /// <summary>The letter of one job.</summary>
    /// <param name="partition">Of the job; null if the topic has only one.</param>
    /// <param name="offset">Of the job.</param>
    /// <param name="letterOffset">Its <see cref="ListedJob.Letter"/>, since several letters may name one job.</param>
    public async Task<DeadLetter> FindAsync(uint? partition, ulong offset, long? letterOffset = null)
    {
        // A letter that is named may be from an earlier topic with this name, which had more partitions.
        if (letterOffset is null || partition is null)
            partition = ConsumerAdmin.PartitionIn(topic, partition);
        IAsyncEnumerable<DeadLetter> candidates = letterOffset is null
            ? letters.ReadAsync(0, cancellation)
            : letters.ReadAsync((ulong)letterOffset, cancellation).Take(1)
                .Where(letter => letter.First.Offset == letterOffset);
        DeadLetter? ofEarlierTopic = null;
        await foreach (DeadLetter letter in candidates.ConfigureAwait(false))
        {
            if (letter.Origin.Partition != partition || letter.Origin.Offset != offset)
                continue;
            if (!IsOfEarlierTopic(letter))
                return letter;
            ofEarlierTopic = letter;
        }
        return ofEarlierTopic ?? throw new TopicException(
            TopicError.NoJob,
            $"job {offset} of partition {partition} has no letter in {letters.Name} that is not replayed or discarded");
    }

    /// <summary>Throws if no letter may be published to a topic.</summary>
    public void CheckTarget(string target)
    {
        if (target != topic.Name || !topic.Settings.Compact)
            return;
        throw new TopicException(
            TopicError.Compacted,
            $"topic {target} is compacted, so a replayed message would replace newer values of its key. Publish the "
                + "letters to another topic, with Client consumer replay -to");
    }

    /// <summary>Publishes a letter as a new message, and returns its place.</summary>
    public Task<TopicResult> PublishAsync(DeadLetter letter, string target)
    {
        TopicStep publish = DeadLetters.ReplayOf(target, letter.Message, letter.Origin, topic.Partitions.Count);
        if (target == topic.Name)
            publish.TopicId = TopicId;
        return UseAsync(letter, publish);
    }

    /// <summary>Throws if no job of this consumer can be reopened.</summary>
    /// <exception cref="NotReopenedException">It says why.</exception>
    public void CheckReopening()
    {
        if (ObstacleToReopening() is { } cause)
            throw Refuse(cause);
    }

    /// <summary>Whether a dead job could be reopened: the one at this place, or any if the offset is null.</summary>
    public async Task<bool> CanReopenAsync(uint? partition, ulong? offset)
    {
        return ObstacleToReopening() is null && await letters.ReadAsync(0, cancellation)
            .AnyAsync(letter => IsMeant(letter.Origin) && HasMessageOf(letter), cancellation).ConfigureAwait(false);

        bool IsMeant(LetterOrigin job) => offset is null || (job.Offset == offset && job.Partition == (partition ?? 0));
    }

    /// <summary>Whether a replay that was given no choice reopens, instead of publishing or refusing.</summary>
    /// <remarks>
    /// After a publish, another work queue would do its job twice, and a queue with order would run it behind the later
    /// jobs of its key. Ordered consumers may be meant to see the retry, as an audit is, so beside only those the
    /// operator must choose.
    /// </remarks>
    public bool ReopensByDefault() => ObstacleToReopening() is null
        && topic.Consumers.Any(one => one.Shared is { } queue
            && (one.Name == consumer ? queue.Order() != JobOrder.None : OtherConsumers.Contains(one.Name)));

    /// <summary>Gives a job back to its own queue, at its original offset.</summary>
    /// <exception cref="NotReopenedException">The topic lacks its message. The letter stays.</exception>
    public async Task ReopenAsync(DeadLetter letter)
    {
        if (IsOfEarlierTopic(letter) || letter.Origin.Partition >= topic.Partitions.Count)
            throw Refuse($"job {letter.Origin.Offset} is from an earlier topic with the name {topic.Name}");
        var reopen = new TopicStep
        {
            Kind = Kind.Reopen,
            Topic = topic.Name,
            TopicId = topic.Id,
            Consumer = consumer,
            Partition = letter.Origin.Partition,
            Offset = letter.Origin.Offset,
            HasKeyless = !letter.Message.HasKey,
        };
        if (letter.Message.HasKey)
            reopen.JobKey = letter.Message.Key;
        try
        {
            await UseAsync(letter, reopen).ConfigureAwait(false);
        }
        catch (TopicException trimmed) when (trimmed.Error == TopicError.WrongOffset)
        {
            throw Refuse(trimmed.Message);
        }
    }

    /// <summary>Uses a letter up without running its job.</summary>
    public Task DiscardAsync(DeadLetter letter) => UseAsync(letter);

    // Letters outlive their topic, and one that is created again has other messages at the same offsets. A topic's
    // first id is the time of its creation.
    private bool IsOfEarlierTopic(DeadLetter letter) => letter.First.TimeMicros < (long)topic.Files;

    private bool HasMessageOf(DeadLetter letter) => !IsOfEarlierTopic(letter)
        && letter.Origin.Offset >= topic.Partitions.ElementAtOrDefault((int)letter.Origin.Partition)?.First;

    private string? ObstacleToReopening() => topic.Consumers.FirstOrDefault(one => one.Name == consumer)?.Shared is null
        ? $"consumer {consumer} is not a work queue, so it cannot go back for one message"
        : null;

    private NotReopenedException Refuse(string cause) =>
        new(OtherConsumers.Length > 0 ? $"{cause}. After a publish, {RepeatWarning}" : cause);

    private async Task<TopicResult> UseAsync(DeadLetter letter, params TopicStep[] effects)
    {
        await KeepForAsync(topic.Name, consumer).ConfigureAwait(false);
        var skip = new TopicStep
        {
            Kind = Kind.Skip,
            Topic = letters.Name,
            TopicId = letter.First.TopicId,
            Consumer = letters.Replayer,
            From = (ulong)letter.First.Offset,
            Offset = (ulong)letter.End,
        };
        // The write itself is not cancelled, so that a caller's count is right.
        cancellation.ThrowIfCancellationRequested();
        TopicReply reply = (await requests.TryAsync([], [skip, .. effects], default).ConfigureAwait(false)).Reply!;
        return reply.Failure == Failure.None ? reply.Results[^1] : throw TopicException.Of(reply);
    }
}

/// <summary>A dead job can only be replayed by a publish, which all consumers of its topic get.</summary>
internal sealed class NotReopenedException(string message) : Exception(message);
