using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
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
    private readonly UnappliedBytes _staging;
    private readonly UnappliedBytes _committing;

    public TransactionAdmission(ReplicaContext replica, TopicState state, MessageStore store)
    {
        _replica = replica;
        _state = state;
        _store = store;
        _staging = new UnappliedBytes(replica);
        _committing = new UnappliedBytes(replica);
        state.Transactions.Activity.Committed = store.NoteCommit;
        state.Transactions.Activity.TimedOut = LogTimeout;
        state.Transactions.Activity.LostTopic = LogLostTopic;
    }

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (version < CommandVersions.Transactions)
            return true;
        var read = new StoreCommand(command);
        long growthBytes = TransactionRules.GrowthOf(read);
        lock (_state.Lock)
            return growthBytes > 0 ? AdmitsGrowth(target, read, growthBytes) : AdmitsCommit(target, read);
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

    private static string IdOf(in StoreCommand command) => TransactionRules.IsStage(command)
        ? command.ReadTopicSteps()!.Steps[0].Stage.TransactionalId
        : Encoding.UTF8.GetString(command.Key);

    private bool AdmitsGrowth(in ReplyTarget target, in StoreCommand command, long growthBytes)
    {
        long shareBytes = (_replica.Survey.Resources?.SmallestQuota().Bytes ?? 0) / TransactionRules.QuotaParts;
        long neededBytes = _state.Transactions.StagedBytes + growthBytes;
        if (shareBytes == 0 || neededBytes + _staging.Sum() <= shareBytes)
            return true;
        // What is not applied yet may be a repeat, or free memory.
        if (neededBytes - _committing.Sum() <= shareBytes)
        {
            _replica.Responder.Fail(
                target, Code.Overloaded, "earlier batches may use up the memory for transactions", Responder.TryLater);
            return false;
        }
        // For good, since transactions that waited for each other's memory would never end.
        string cause = $"all open transactions together can hold {shareBytes} bytes, a quarter of the memory quota";
        _state.Transactions.Activity.NoteRefusal(IdOf(command), cause, _replica.Time.NowMicros);
        _replica.Responder.Refuse(
            target, Code.Refused, RefusalReason.MemoryFull, cause,
            "Commit more often, or restart the replicas with more memory or a higher -maxmemory");
        return false;
    }

    // A commit is a small record, so the log's own limits would let any number of large transactions through.
    private bool AdmitsCommit(in ReplyTarget target, in StoreCommand command)
    {
        if (CommittedBytesOf(command) == 0 || !_store.WouldBeBehind(_committing.Sum()))
            return true;
        _replica.Responder.Fail(target, Code.Overloaded, "too many messages wait for the disk", Responder.TryLater);
        return false;
    }

    // A producer commits only when its batches are acknowledged, so the applied state has them all.
    private long CommittedBytesOf(in StoreCommand command)
    {
        if (TransactionRules.ReadStep(command) is not { Kind: KafkaTransactionStep.Types.Kind.Commit })
            return 0;
        return _state.Transactions.Find(IdOf(command))?.Open is { Partitions.Count: > 0 } open ? open.Bytes : 0;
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
