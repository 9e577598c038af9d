using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Makes a transactional id of Kafka Streams pause between attempts that are refused. Thread-safe.</summary>
/// <remarks>
/// Streams repeats a refused transaction at once and without end (<see cref="TransactionOutcomes.ForClient"/>), and
/// each attempt leaves its batches in the log. So from the second refusal on, the id gets a pause that doubles. A new
/// producer waits for the end of the pause, but only for as long as it safely can. If it then sends batches, they are
/// refused before they reach the log. See "Repeated refusals" in <c>docs/design/transactions.md</c>.
/// </remarks>
internal sealed class StreamsThrottle(TimeProvider time)
{
    // Beyond it, the id whose pause ends first is forgotten.
    private const int IdsMax = 1024;

    // A pause is no longer than it takes to write the lost batches at this rate. So an application whose attempts cost
    // little, as at a full topic, goes on soon after the cause is gone.
    private const long WastedBytesPerSecond = 16 << 10;

    private static readonly TimeSpan PauseMin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PauseMax = TimeSpan.FromMinutes(15);

    // Well below the defaults of request.timeout.ms and max.block.ms.
    private static readonly TimeSpan InitDelayMax = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan Probation = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Attempts> _ids = [];

    private TimeSpan Now => time.GetElapsedTime(0);

    /// <summary>How long the response to an InitProducerId must wait.</summary>
    public TimeSpan InitDelayOf(string id)
    {
        TimeSpan rest = RestOfPause(id);
        // A timer can fire a little early, and the first batch must not find the pause still running.
        return rest > TimeSpan.Zero ? Min(rest + TimeSpan.FromMilliseconds(20), InitDelayMax) : TimeSpan.Zero;
    }

    /// <summary>The refusal of a batch that comes during a pause; otherwise no error.</summary>
    public KafkaOutcome CheckBatch(string id)
    {
        if (RestOfPause(id) <= TimeSpan.Zero)
            return default;
        return TransactionOutcomes.About(
            id, KafkaError.PolicyViolation,
            $"its transactions were refused repeatedly, so it must pause for up to {PauseMax.Minutes} minutes; remove "
            + "the cause, which the earlier refusals in this log name");
    }

    /// <summary>Notes what has become of a batch, or of offsets.</summary>
    /// <param name="id">The transactional id.</param>
    /// <param name="epoch">That of its producer. Each attempt has its own.</param>
    /// <param name="error">The result, before it is translated for Streams.</param>
    /// <param name="bytes">The size of the batch.</param>
    public void NoteResult(string id, long epoch, KafkaError error, int bytes)
    {
        lock (_lock)
        {
            if (error == KafkaError.PolicyViolation)
                NoteRefusal(id, epoch);
            else if (error == KafkaError.None && _ids.TryGetValue(id, out Attempts? attempts))
                attempts.StagedBytes += bytes;
        }
    }

    /// <summary>Notes a commit, and forgets the refusals of an id that has recovered.</summary>
    /// <remarks>
    /// One commit does not show that, because the other tasks of a thread may commit while the failing one restores its
    /// state. The id must have committed as much as it had lost, or have worked for a while.
    /// </remarks>
    public void NoteCommit(string id)
    {
        lock (_lock)
        {
            if (!_ids.TryGetValue(id, out Attempts? attempts))
                return;
            attempts.LostBytes -= attempts.StagedBytes;
            attempts.StagedBytes = 0;
            if (attempts.LostBytes <= 0 || Now - attempts.PauseEnd >= Probation)
                _ids.Remove(id);
        }
    }

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    private TimeSpan RestOfPause(string id)
    {
        lock (_lock)
            return _ids.TryGetValue(id, out Attempts? attempts) ? attempts.PauseEnd - Now : TimeSpan.Zero;
    }

    private void NoteRefusal(string id, long epoch)
    {
        if (!_ids.TryGetValue(id, out Attempts? attempts))
        {
            if (_ids.Count >= IdsMax)
                _ids.Remove(_ids.MinBy(one => one.Value.PauseEnd).Key);
            _ids[id] = new Attempts { RefusedEpoch = epoch, PauseEnd = Now };
            return;
        }
        bool isNewAttempt = epoch != attempts.RefusedEpoch && Now >= attempts.PauseEnd;
        attempts.RefusedEpoch = epoch;
        if (!isNewAttempt)
            return;
        attempts.LostBytes = attempts.StagedBytes;
        attempts.StagedBytes = 0;
        attempts.Backoff = attempts.Backoff == TimeSpan.Zero ? PauseMin : Min(2 * attempts.Backoff, PauseMax);
        TimeSpan forLostBytes = PauseMin + TimeSpan.FromSeconds(attempts.LostBytes / WastedBytesPerSecond);
        attempts.PauseEnd = Now + Min(attempts.Backoff, forLostBytes);
    }

    private sealed class Attempts
    {
        public long RefusedEpoch { get; set; }

        public TimeSpan Backoff { get; set; }

        public TimeSpan PauseEnd { get; set; }

        // Since the last refusal or commit.
        public long StagedBytes { get; set; }

        // What the last refused attempt had staged, less the commits since. The first attempt was not measured.
        public long LostBytes { get; set; } = long.MaxValue;
    }
}
