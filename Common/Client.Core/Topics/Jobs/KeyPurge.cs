using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// Gives up or discards the unfinished jobs of one key, in rounds. A round claims the oldest ones, reads their
/// messages, and acknowledges them together with their letters. So a purge can be interrupted and repeated, and the
/// cluster keeps the key paused in between.
/// </summary>
/// <param name="requests">The cluster.</param>
/// <param name="claim">The CLAIM_KEY of each round, without its count.</param>
/// <param name="letters">Gets the jobs that are not discarded.</param>
/// <param name="cancellation">Ends it between two writes.</param>
internal sealed class KeyPurge(
    TopicRequests requests, TopicStep claim, DeadLetterTopic letters, CancellationToken cancellation)
{
    private const string Cause = "an operator has purged its key";
    private const int RoundJobsMax = 512;
    private const int RecordBytesMax = 512 << 10;

    // How long it waits for a leader that reads no keys. A client over HTTP waits only a little longer.
    private const long StallMs = 10_000;
    private const long PauseMsMax = 200;

    private readonly JobPages _pages = new(requests);

    // The acknowledgements and letters of the next record.
    private readonly List<JobReceipt> _receipts = [];
    private readonly List<TopicStep> _publishes = [];
    private bool _hasLetterTopic;

    /// <summary>The jobs that it has removed from the queue.</summary>
    public long Count { get; private set; }

    /// <summary>For each partition, the offset from which it leaves the jobs alone.</summary>
    public IReadOnlyList<ulong> Ends => claim.Ends;

    /// <summary>Returns whether the key has no such job left.</summary>
    /// <param name="discards">Whether the jobs are dropped instead of becoming dead letters.</param>
    /// <param name="time">After this it returns at its next progress. Null: it goes on to the end.</param>
    public async Task<bool> RunAsync(bool discards, TimeSpan? time = null)
    {
        long startMs = requests.Time.NowMs();
        long progressMs = startMs;
        ulong? readCount = null;
        while (true)
        {
            var round = new TopicStep(claim) { Count = RoundJobsMax };
            TopicResult claimed = await requests.ApplyAsync(round, cancellation).ConfigureAwait(false);
            if (!claimed.HasMore)
                return true;
            long idleMs = requests.Time.NowMs() - progressMs;
            if (claimed.Jobs.Count > 0)
            {
                await RemoveAsync(claimed, discards).ConfigureAwait(false);
            }
            else if (idleMs < StallMs)
            {
                if (idleMs >= PauseMsMax)
                    readCount ??= await CountReadAsync().ConfigureAwait(false);
                TimeSpan pause = TimeSpan.FromMilliseconds(Math.Clamp(idleMs, 1, PauseMsMax));
                await Task.Delay(pause, requests.Time, cancellation).ConfigureAwait(false);
                continue;
            }
            else if (await CountReadAsync().ConfigureAwait(false) == readCount)
            {
                throw Stalled();
            }
            progressMs = requests.Time.NowMs();
            readCount = null;
            if (progressMs - startMs >= time?.TotalMilliseconds)
                return false;
        }
    }

    private TopicException Stalled() => new(
        TopicError.Limit,
        $"the purge has removed {Plural.Grouped(Count, "job")}, but the leader has yet to read the keys of further "
            + "messages; Client doctor names a limit that stops it. The key stays paused until you repeat the purge, "
            + "or resume the key");

    // The messages whose keys the leader has read.
    private async Task<ulong> CountReadAsync()
    {
        var query = new TopicQuery { Consumer = claim.Consumer };
        TopicInfo? found = await requests.PollAsync(claim.Topic, query, cancellation).ConfigureAwait(false);
        return (ulong)(found?.Consumers.SelectMany(one => one.Positions).Sum(one => (long)one.Untaken) ?? 0);
    }

    private async Task RemoveAsync(TopicResult claimed, bool discards)
    {
        foreach (TakenJob job in claimed.Jobs)
        {
            // A trim that has removed the message has finished its job too.
            if (await _pages.ReadAsync(claim.Topic, claim.Consumer, claimed, job, cancellation).ConfigureAwait(false)
                is not { } message)
                continue;
            // The queue knows only hashes. A job of another key with the same hash must not be lost.
            bool hasKey = message.Field(TopicMessage.KeyFieldNumber)?.Span.SequenceEqual(claim.JobKey.Span) == true;
            // The claim has counted as an attempt.
            TopicStep[] letter = discards && hasKey ? [] : letters.PublishesOf(message, Cause, job.Attempt - 1);
            if (!HasRoomFor(letter))
                await CommitAsync().ConfigureAwait(false);
            _receipts.Add(job.Receipt);
            _publishes.AddRange(letter);
        }
        await CommitAsync().ConfigureAwait(false);
    }

    private bool HasRoomFor(TopicStep[] letter) => _publishes.Count + letter.Length < TopicLimits.StepsMax
        && _publishes.Concat(letter).Sum(publish => publish.Messages.Length) <= RecordBytesMax;

    private async Task CommitAsync()
    {
        if (_receipts.Count == 0)
            return;
        var ack = new TopicStep { Kind = Kind.Settle, Topic = claim.Topic, Consumer = claim.Consumer };
        ack.Receipts.Add(_receipts);
        if (_publishes.Count > 0)
        {
            ack.DeadLetters = letters.Name;
            if (!_hasLetterTopic)
                await letters.CreateAsync(cancellation).ConfigureAwait(false);
            _hasLetterTopic = true;
        }
        TopicStep[] steps = [ack, .. _publishes];
        _receipts.Clear();
        _publishes.Clear();
        // The write itself is not cancelled, so that the count is right.
        cancellation.ThrowIfCancellationRequested();
        TopicReply reply = (await requests.TryAsync([], steps, default).ConfigureAwait(false)).Reply!;
        if (reply.Failure == Failure.None)
            Count += reply.Results[0].Outcomes.Count(outcome => outcome == JobOutcome.Ok);
        // Another operator has claimed one of the jobs. The next round gets those that are left.
        else if (reply.Failure != Failure.StaleReceipt)
            throw TopicException.Of(reply);
    }
}
