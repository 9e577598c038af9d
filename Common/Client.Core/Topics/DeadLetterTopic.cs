using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>A dead letter as it is stored.</summary>
/// <param name="Origin">Its headers.</param>
/// <param name="Message">The message as it was before it failed.</param>
/// <param name="First">Its first message in the dead-letter topic.</param>
/// <param name="End">The offset after its last one.</param>
internal sealed record DeadLetter(LetterOrigin Origin, TopicMessage Message, StoredMessage First, long End);

/// <summary>
/// The topic for the messages that a consumer has given up. It keeps them until a consumer of its own, the replayer,
/// has committed them.
/// </summary>
/// <param name="requests">The cluster.</param>
/// <param name="name">The name of this topic.</param>
/// <param name="topic">The topic of the messages.</param>
/// <param name="consumer">The consumer that gives them up.</param>
internal sealed class DeadLetterTopic(TopicRequests requests, string name, string topic, string consumer)
{
    // Retention must not drop what nobody has looked at. A full topic stalls the consumer, which reports that.
    private static readonly TopicOptions Settings = new() { Age = TimeSpan.Zero, UntilConsumed = true };

    public string Name => name;

    public string Replayer => JobRules.ReplayerOf(topic, consumer);

    private TopicClient Client => new(requests, name, JsonStateSerializer.Default);

    /// <summary>
    /// Throws at the start what would otherwise hold a consumer up at its first dead letter, and keeps the letters that
    /// an older worker has written.
    /// </summary>
    /// <param name="setting">What the user calls this topic.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask CheckAsync(string setting, CancellationToken cancellation)
    {
        TopicInfo? found;
        try
        {
            found = await FindAsync(cancellation).ConfigureAwait(false);
        }
        // The default topic goes with the consumer's name, so for that the server's own cure applies.
        catch (ClientException error) when (error.Result is { IsDenied: true, IsKeyFault: false }
            && name != JobRules.DeadLettersOf(topic, consumer))
        {
            throw new InvalidOperationException(
                $"it may not use {name}; set a {setting} that its key allows. {error.Message}");
        }
        if (DeadLetters.AreInDifferentSlots(requests.Client, name, topic))
            throw new InvalidOperationException($"its {setting} {name} needs the same {{tag}} as {topic}");
        // A refusal must not keep the consumer from starting. Its next dead letter tries again.
        if (found is not null && found.Partitions.Any(partition => partition.End > partition.First))
            await KeepOlderLettersAsync(found, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Creates it with its replayer, unless they exist.</summary>
    public async ValueTask<TopicInfo?> CreateAsync(CancellationToken cancellation)
    {
        TopicInfo? found = await FindAsync(cancellation).ConfigureAwait(false);
        if (found is null)
        {
            await Client.CreateAsync(Settings, cancellation).ConfigureAwait(false);
            found = await FindAsync(cancellation).ConfigureAwait(false);
        }
        await KeepLettersAsync(found, cancellation).ConfigureAwait(false);
        return found;
    }

    /// <summary>Creates it, and returns the steps that publish a message with the cause of its failure.</summary>
    public async ValueTask<TopicStep[]> PrepareAsync(
        StoredMessage stored, string cause, long? attempts, CancellationToken cancellation)
    {
        await CreateAsync(cancellation).ConfigureAwait(false);
        return PublishesOf(stored, cause, attempts);
    }

    /// <summary>The same steps, for a caller that has created it.</summary>
    public TopicStep[] PublishesOf(StoredMessage stored, string cause, long? attempts) =>
        [.. DeadLetters.LettersOf(topic, consumer, stored, cause, attempts).Select(PublishOf)];

    /// <summary>The consumer's letters that are neither replayed nor trimmed, the oldest first.</summary>
    /// <remarks>It leaves out those that arrive meanwhile, since a job that is replayed may die again.</remarks>
    /// <param name="from">The offset in this topic before which all are left out.</param>
    /// <param name="cancellation">Ends the reading.</param>
    public IAsyncEnumerable<DeadLetter> ReadAsync(ulong from, CancellationToken cancellation) =>
        ReadAllAsync(from, cancellation).Where(IsOwn);

    /// <summary>Whether a letter is this consumer's, since several consumers may share the topic.</summary>
    public bool IsOwn(DeadLetter letter) => letter.Origin.Topic == topic && letter.Origin.Consumer == consumer;

    /// <summary>As <see cref="ReadAsync"/>, with the letters of others that the replayer has not passed.</summary>
    public async IAsyncEnumerable<DeadLetter> ReadAllAsync(
        ulong from, [EnumeratorCancellation] CancellationToken cancellation)
    {
        if (await FindAsync(cancellation).ConfigureAwait(false) is not { } found)
            yield break;
        ConsumerPosition replayed = ReplayerIn(found)?.Positions[0] ?? new();
        from = Math.Max(Math.Min(from, found.Partitions[0].End), Math.Max(replayed.Offset, found.Partitions[0].First));
        HashSet<ulong> skipped = [.. replayed.Skipped];

        // Held back, because the next message may be its second half.
        DeadLetter? last = null;
        bool isBehindPlainMessage = false;
        await foreach (List<StoredMessage> page in ReadPagesAsync(from, cancellation).ConfigureAwait(false))
        {
            bool hasReachedEnd = page.RemoveAll(one => (ulong)one.Offset >= found.Partitions[0].End) > 0;
            foreach (StoredMessage stored in page.Where(one => !skipped.Contains((ulong)one.Offset)))
            {
                TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
                if (last is not null && DeadLetters.AreSplit(last.First, stored))
                {
                    last = last with { Message = message, End = stored.Offset + 1 };
                    continue;
                }
                if (last is not null)
                    yield return last;
                LetterOrigin? origin = DeadLetters.TakeOrigin(message);
                last = origin is null ? null : new DeadLetter(origin, message, stored, stored.Offset + 1);
                // The replayer stays before a plain message, so passing others' letters would only use up its skips.
                isBehindPlainMessage |= origin is null;
                if (isBehindPlainMessage && last is not null && !IsOwn(last))
                    last = null;
            }
            if (hasReachedEnd)
                break;
        }
        if (last is not null)
            yield return last;
    }

    // A topic has this age unasked if a Kafka client has created it, or any client before command version 10.
    private static bool HasDefaultAge(TopicSettings settings) =>
        settings is { UntilConsumed: false, AgeMs: TopicLimits.DefaultAgeMs, Bytes: 0 or TopicLimits.DefaultBytes }
        && settings.Declared.All(declared => declared.Name != "retention.ms");

    private TopicStep PublishOf(TopicMessage letter) => new()
    {
        Kind = Kind.Publish,
        Topic = name,
        Partition = 0,
        KnowsPartitioner = letter.HasKey,
        Messages = new TopicMessages { Messages = { letter } }.ToByteString(),
    };

    private ConsumerInfo? ReplayerIn(TopicInfo? found) => found?.Consumers.FirstOrDefault(one => one.Name == Replayer);

    private ValueTask<TopicInfo?> FindAsync(CancellationToken cancellation) =>
        requests.PollAsync(name, new TopicQuery { Consumers = true, Consumer = Replayer }, cancellation);

    // An application may publish to it, too, and must not be refused because letters keep the topic full.
    private async Task<bool> HasOtherMessagesAsync(TopicInfo found, CancellationToken cancellation)
    {
        if (name == JobRules.DeadLettersOf(topic, consumer))
            return false;
        if (found.Partitions.Skip(1).Any(partition => partition.End > partition.First))
            return true;
        await foreach (List<StoredMessage> page in ReadPagesAsync(found.Partitions[0].First, cancellation)
            .ConfigureAwait(false))
        {
            if (page is [var first, ..])
                return DeadLetters.TakeOrigin(TopicMessage.Parser.ParseFrom(first.Bytes.Span)) is null;
        }
        return false;
    }

    private IAsyncEnumerable<List<StoredMessage>> ReadPagesAsync(ulong from, CancellationToken cancellation) =>
        new TopicReading(requests, name, new ReadOptions { StopAtEnd = true, OnGap = static _ => { } })
            .ReadAsync(TopicPosition.At((long)from), 0, cancellation);

    private async Task KeepOlderLettersAsync(TopicInfo found, CancellationToken cancellation)
    {
        if (ReplayerIn(found) is null && !await HasOtherMessagesAsync(found, cancellation).ConfigureAwait(false))
            await KeepLettersAsync(found, cancellation).ConfigureAwait(false);
    }

    // Whoever has created the topic before its first letter has hardly chosen to lose any after a week. Once it has a
    // replayer, the same settings are an operator's choice.
    private async Task ReplaceDefaultsAsync(CancellationToken cancellation)
    {
        TopicInfo? found = await requests.FindAsync(name, true, cancellation).ConfigureAwait(false);
        if (found is null || found.Consumers.Any(one => JobRules.IsReplayer(one.Name))
            || await HasOtherMessagesAsync(found, cancellation).ConfigureAwait(false))
            return;
        try
        {
            await Client.ConfigureAsync(Settings, cancellation).ConfigureAwait(false);
        }
        catch (ClientException error) when (TopicResponses.IsDenial(error))
        {
            // The letter must wait. A warning may reach no log, and the letter would expire after a week.
            throw new ClientException(error.Result with
            {
                Message = $"dead letters would expire in {name}, and this key may not change its retention",
                Cure = $"As a writer, run Client topic set '{name}' -age none -until-consumed",
            });
        }
        requests.Context.Logger?.KeepsDeadLetters(name);
    }

    private async Task KeepLettersAsync(TopicInfo? found, CancellationToken cancellation)
    {
        if (ReplayerIn(found) is not null)
            return;
        if (found is not null && HasDefaultAge(found.Settings))
            await ReplaceDefaultsAsync(cancellation).ConfigureAwait(false);
        // Unlike a RESET, a JOIN that comes late cannot undo a replay.
        var join = new TopicStep
        {
            Kind = Kind.Join,
            Topic = name,
            Consumer = Replayer,
            Member = JobRules.ReplayerCreator,
            LeaseMs = TopicLimits.LeaseMsMin,
        };
        await requests.ApplyAsync(join, cancellation).ConfigureAwait(false);
        await requests.ApplyAsync(new TopicStep(join) { Kind = Kind.Leave }, cancellation).ConfigureAwait(false);
    }
}
