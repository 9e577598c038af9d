using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps Kafka's open transactions within their share of the memory quota, and lets their commits into the log no
/// faster than the disk takes the messages. Used by the loop's thread.
/// </summary>
internal sealed class TransactionAdmission : IAdmissionCheck
{
    private readonly ReplicaContext _replica;
    private readonly TopicState _state;
    private readonly MessageStore _store;
    private readonly IStateSize? _size;
    private readonly UnappliedBytes _staging;
    private readonly UnappliedBytes _committing;

    public TransactionAdmission(ReplicaContext replica, TopicState state, MessageStore store)
    {
        _replica = replica;
        _state = state;
        _store = store;
        _size = replica.Machine.Find<IStateSize>();
        _staging = new UnappliedBytes(replica);
        _committing = new UnappliedBytes(replica);
        state.Transactions.Activity.Committed = store.NoteCommit;
        state.Transactions.Activity.TimedOut = LogTimeout;
        state.Transactions.Activity.LostTopic = LogLostTopic;
    }

    private long QuotaBytes => _replica.Survey.Resources?.SmallestQuota().Bytes ?? 0;

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (version < CommandVersions.Transactions)
            return true;
        var read = new StoreCommand(command);
        long growthBytes = TransactionRules.GrowthOf(read);
        lock (_state.Lock)
        {
            return growthBytes > 0
                ? AdmitsGrowth(target, TransactionRules.IdOf(read), growthBytes)
                : AdmitsCommit(target, read);
        }
    }

    /// <inheritdoc/>
    public void NoteAppend(LogIndex index, ReadOnlySpan<byte> command, byte version)
    {
        if (version < CommandVersions.Transactions)
            return;
        var read = new StoreCommand(command);
        _staging.Add(index, TransactionRules.GrowthOf(read));
        lock (_state.Lock)
            _committing.Add(index, CommittedBytesOf(read));
    }

    private static string SizeOf(long bytes) => FindingText.Size((ulong)bytes);

    private TransactionMemory PresentLimits()
    {
        long otherBytes = _size is null ? 0 : _size.UsedBytes - _state.Transactions.StagedBytes;
        return TransactionMemory.Of(QuotaBytes, otherBytes, _replica.Options.TransactionMemoryBytes);
    }

    private bool AdmitsGrowth(in ReplyTarget target, string id, long growthBytes)
    {
        TransactionMemory limits = PresentLimits();
        long ownBytes = (_state.Transactions.Find(id)?.Open?.Bytes ?? 0) + growthBytes;
        long totalBytes = _state.Transactions.StagedBytes + growthBytes;
        long comingBytes = _staging.Sum();
        if (limits.IsSmall(ownBytes) && totalBytes + comingBytes > limits.AllBytes)
            totalBytes -= ExcessOfLargeOnes(limits);
        // All batches that are not applied yet may belong to this transaction.
        if (limits.Allows(ownBytes + comingBytes, totalBytes + comingBytes))
        {
            return limits.FitsBesideCommit(ownBytes, totalBytes + comingBytes, _store.Limits.UnwrittenCommitBytes)
                || DeferForDisk(target);
        }
        // They may also be repeats, and commits that are not applied yet will free memory.
        if (limits.Allows(ownBytes, totalBytes - _committing.Sum()))
        {
            _replica.Responder.Fail(
                target, Code.Overloaded, "earlier batches may use up the memory for transactions", Responder.TryLater);
            return false;
        }
        // For good, since transactions that waited for each other's memory would never end.
        Refuse(target, id, ownBytes, limits);
        return false;
    }

    // The limits fall when keys take more of the quota. What large transactions hold by then must not fill the reserve.
    private long ExcessOfLargeOnes(TransactionMemory limits)
    {
        IEnumerable<long> sizes = _state.Transactions.Open.Select(id => id.Open!.Bytes);
        return Math.Max(0, sizes.Where(bytes => !limits.IsSmall(bytes)).Sum() - limits.UnreservedBytes);
    }

    private void Refuse(in ReplyTarget target, string id, long ownBytes, TransactionMemory limits)
    {
        string cause = $"one transaction can hold {SizeOf(limits.OneBytes)}";
        string cure = "Commit more often";
        string holder = "";
        if (ownBytes <= limits.OneBytes)
        {
            cause = $"the open transactions together would exceed {SizeOf(limits.TotalFor(ownBytes))}";
            cure = "End the largest ones, which Client transactions lists";
            if (_state.Transactions.Open.MaxBy(one => one.Open!.Bytes) is { } largest)
            {
                holder = $"; transactional.id '{TransactionRules.Show(largest.Info.Name)}' holds the most, "
                    + SizeOf(largest.Open!.Bytes);
            }
        }
        // Only the finding names the holder, whose id may lie outside the prefixes of this producer.
        _state.Transactions.Activity.NoteRefusal(id, cause + holder, _replica.Time.NowMicros);
        _replica.Responder.Refuse(
            target, Code.Refused, RefusalReason.MemoryFull, cause,
            $"{cure}, or restart the replicas with a higher -maxmemory or -kafka-transaction-memory");
    }

    // A commit is a small record, so the log's own limits would let any number of large transactions through.
    private bool AdmitsCommit(in ReplyTarget target, in StoreCommand command)
    {
        long bytes = CommittedBytesOf(command);
        return bytes == 0 || _store.Cache.UnwrittenBytes + _committing.Sum() <= _store.Limits.ForCommit(bytes)
            || DeferForDisk(target);
    }

    private bool DeferForDisk(in ReplyTarget target)
    {
        _replica.Responder.Fail(target, Code.Overloaded, "too many messages wait for the disk", Responder.TryLater);
        return false;
    }

    // A producer commits only when its batches are acknowledged, so the applied state has them all.
    private long CommittedBytesOf(in StoreCommand command)
    {
        if (TransactionRules.ReadStep(command) is not { Kind: KafkaTransactionStep.Types.Kind.Commit })
            return 0;
        OpenTransaction? open = _state.Transactions.Find(TransactionRules.IdOf(command))?.Open;
        return open is { Partitions.Count: > 0 } ? open.Bytes : 0;
    }

    private void LogTimeout(TransactionalIdInfo id)
    {
        if (_replica.Node.Role == Role.Leader)
            _replica.Logger.TransactionTimedOut(_replica.Options.Id, TransactionRules.Show(id.Name), id.TimeoutMs);
    }

    private void LogLostTopic(string id)
    {
        if (_replica.Node.Role == Role.Leader)
            _replica.Logger.TransactionLostTopic(_replica.Options.Id, TransactionRules.Show(id));
    }

    // A sum over the entries that this node has appended in its present term, and not applied yet.
    private sealed class UnappliedBytes(ReplicaContext replica)
    {
        private readonly Queue<(Term Term, LogIndex Index, long Bytes)> _entries = [];
        private long _sum;

        public void Add(LogIndex index, long bytes)
        {
            if (bytes == 0)
                return;
            _sum = Sum() + bytes;
            _entries.Enqueue((replica.Node.Term, index, bytes));
        }

        public long Sum()
        {
            while (_entries.TryPeek(out var oldest)
                && (oldest.Term != replica.Node.Term || oldest.Index <= replica.Applier.AppliedIndex))
                _sum -= _entries.Dequeue().Bytes;
            return _sum;
        }
    }
}
