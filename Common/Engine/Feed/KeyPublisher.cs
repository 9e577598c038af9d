using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>
/// Publishes the commands that have changed a watched key, each to those who watch it. Behind a compare-and-set or an
/// increment it waits until it is known what came of it: one that was refused is left out.
/// </summary>
/// <param name="outlet">Where it goes.</param>
/// <param name="subscriptions">Which keys are watched.</param>
/// <param name="clusterId">The log's cluster.</param>
/// <param name="applied">What a replica learns by applying; null: only the log says it.</param>
internal sealed class KeyPublisher(
    IFeedOutlet outlet, FeedSubscriptions subscriptions, Guid clusterId, RecentOutcomes? applied)
{
    /// <summary>
    /// What came of a command is waited for so long, in microseconds; then it is left out, with all that were committed
    /// when the waiting began. Only a logger waits in vain, where the leader is of a version that does not write it
    /// down.
    /// </summary>
    public const long PatienceMicros = 1_000_000;

    private const int TopicBytesMax = 16 << 10;

    private readonly byte[] _header = new byte[FeedHeader.SizeBytes];
    private readonly byte[] _topic = new byte[TopicBytesMax];
    private readonly RecentOutcomes _outcomes = applied ?? new RecentOutcomes(LogIndex.Zero);
    private LogIndex _position;
    private LogIndex _read;
    private LogIndex _untold;
    private LogIndex _waitingFor;
    private long _waitingSinceMicros;

    /// <summary>Whether it waits for what came of a command.</summary>
    public bool IsWaiting => _waitingSinceMicros > 0;

    /// <summary>Publishes what is new.</summary>
    /// <param name="log">Holds the records.</param>
    /// <param name="end">Last index that may be published.</param>
    /// <param name="commit">Last index that is known to be committed.</param>
    /// <param name="term">The publisher's term.</param>
    /// <param name="role">What the publisher is.</param>
    /// <param name="nowMicros">A monotonic clock; above 0.</param>
    public void Work(RecordLog log, LogIndex end, LogIndex commit, Term term, FeedRole role, long nowMicros)
    {
        while (_position < end)
        {
            LogIndex from = _position.Next;
            if (!subscriptions.WantsKeys || !log.IsAtHand(from) || !FeedPublisher.IsKnown(log, _position))
            {
                // What memory no longer holds is left out.
                MoveTo(end);
                return;
            }
            if (applied is null)
                ReadOutcomes(log, from, end);
            LogIndex until = log.Fit(from, end.Next, FeedPublisher.BatchBytesMax, out _);
            ReadOnlySpan<byte> records = log.Read(from, until, out _);
            if (!Publish(log, records, from, end, LogIndex.Max(commit, end), term, role, nowMicros))
                return;
        }
    }

    private bool Publish(
        RecordLog log, ReadOnlySpan<byte> records, LogIndex from, LogIndex end, LogIndex commit, Term term,
        FeedRole role, long nowMicros)
    {
        var reader = new RecordReader(records, from, verify: false);
        while (reader.Read())
        {
            RecordHeader header = reader.Header;
            if (CommandPayload.TryRead(header.Kind, reader.Payload, out ReadOnlySpan<byte> payload)
                && KvCommandView.TryRead(payload, out KvCommandView command) && command.IsWrite
                && IsWatched(payload, command))
            {
                if (command.IsRelative && MustWait(header.Index, end, nowMicros))
                    return false;
                if (command.Operation == KvCommand.Types.Operation.Edit)
                    SendSteps(log, header, payload, command.IsRelative, reader.Record, commit, term, role);
                else if (!command.IsRelative || _outcomes.HasApplied(header.Index))
                    Send(log, header, command.Key, reader.Record, commit, term, role);
            }
            MoveTo(header.Index);
        }
        return true;
    }

    private bool IsWatched(ReadOnlySpan<byte> key) =>
        key.Length <= TopicBytesMax - FeedTopics.Key.Length && subscriptions.Watches(key);

    private bool IsWatched(ReadOnlySpan<byte> payload, in KvCommandView command)
    {
        if (command.Operation != KvCommand.Types.Operation.Edit)
            return IsWatched(command.Key);
        var steps = new KvEditReader(payload);
        while (steps.Read())
        {
            if (IsWatched(steps.Step.Key))
                return true;
        }
        return false;
    }

    // Once for each key that has changed, for each is a topic.
    private void SendSteps(
        RecordLog log, in RecordHeader header, ReadOnlySpan<byte> payload, bool isRelative, ReadOnlySpan<byte> record,
        LogIndex commit, Term term, FeedRole role)
    {
        var steps = new KvEditReader(payload);
        while (steps.Read())
        {
            bool hasChanged = steps.Step.Edit != KvEdit.Check && (!isRelative || (steps.Step.Edit == KvEdit.Expire
                ? _outcomes.HasApplied(header.Index, steps.Number)
                : _outcomes.HasApplied(header.Index)));
            if (hasChanged && IsWatched(steps.Step.Key))
                Send(log, header, steps.Step.Key, record, commit, term, role);
        }
    }

    private bool MustWait(LogIndex index, LogIndex end, long nowMicros)
    {
        if (index < _outcomes.Until || index <= _untold)
            return false;
        if (_waitingSinceMicros == 0)
            (_waitingSinceMicros, _waitingFor) = (nowMicros, end);
        if (applied is not null || nowMicros - _waitingSinceMicros < PatienceMicros)
            return true;
        _untold = _waitingFor;
        return false;
    }

    private void Send(
        RecordLog log, in RecordHeader header, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record, LogIndex commit,
        Term term, FeedRole role)
    {
        LogIndex previous = header.Index.Previous;
        ulong chain = previous == LogIndex.Zero ? 0 : log.HeaderAt(previous).Chain;
        new FeedHeader(
            FeedMessageKind.Key, role, clusterId, term, header.Index, 1, commit, chain, header.TimeMicros)
            .Encode(_header);
        FeedTopics.Key.CopyTo(_topic);
        key.CopyTo(_topic.AsSpan(FeedTopics.Key.Length));
        outlet.Send(_topic.AsSpan(0, FeedTopics.Key.Length + key.Length), _header, record);
    }

    // The log says what came of a command in a record behind it.
    private void ReadOutcomes(RecordLog log, LogIndex from, LogIndex end)
    {
        for (LogIndex next = LogIndex.Max(from, _read.Next); next <= end;)
        {
            LogIndex until = log.Fit(next, end.Next, FeedPublisher.BatchBytesMax, out _);
            var reader = new RecordReader(log.Read(next, until, out _), next, verify: false);
            while (reader.Read())
                _outcomes.Read(reader.Header.Kind, reader.Payload);
            next = until;
        }
        _read = end;
    }

    private void MoveTo(LogIndex index) => (_position, _waitingSinceMicros) = (index, 0);
}
