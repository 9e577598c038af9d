using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A program on the production member: a hosted consumer, or a loop that catches the errors of its commits and goes
/// on. It is paused, killed and stopped, and then started again. A third of the messages have no effects, and are
/// committed in batches.
/// </summary>
/// <param name="caller">Its connection.</param>
/// <param name="isHosted">Its kind.</param>
/// <param name="handled">The messages that any program of the consumer has handled without effects.</param>
internal sealed class MemberProgram(TopicCaller caller, bool isHosted, HashSet<(string Stream, ulong Offset)> handled)
{
    /// <summary>The consumer of all these programs.</summary>
    public const string Consumer = "shared";

    private readonly long _leaseMs = caller.Random.Pick([300L, 600, 1_500]);
    private int _lives;
    private bool _isStopped;
    private Life? _life;

    /// <summary>Whether an operator now and then trims the messages that this program is about to fetch.</summary>
    public bool MeetsTrims { get; init; }

    private TopicCaller Caller => caller;

    private bool IsHosted => isHosted;

    private HashSet<(string Stream, ulong Offset)> Handled => handled;

    /// <summary>Starts it, and its faults.</summary>
    public void Start()
    {
        Restart();
        caller.After(700_000, Disturb);
    }

    /// <summary>Ends it for good.</summary>
    public void Stop()
    {
        _isStopped = true;
        _life!.Process.HasEnded = true;
    }

    private void Restart()
    {
        if (_isStopped)
            return;
        var options = new MemberOptions(TopicOperator.Jobs, Consumer, TimeSpan.FromMilliseconds(_leaseMs))
        {
            TopicId = isHosted ? 0 : caller.Ledger.Find(TopicOperator.Jobs)?.Id ?? ulong.MaxValue,
            RetriesMessages = isHosted,
        };
        _life = new Life(this, options, $"{caller.Name}.{++_lives}");
        _life.Start();
    }

    private void Disturb()
    {
        if (!caller.IsRunning)
            return;
        caller.After(1_000_000, Disturb);
        Life life = _life!;
        switch (caller.Random.Next(4))
        {
            case 0:
                life.End();
                break;
            case 1:
                life.Process.Run(life.Leave);
                break;
            default:
                life.Process.Pause(caller.Random.Between(_leaseMs * 200, _leaseMs * 2_000));
                break;
        }
    }

    private sealed class Life
    {
        private readonly MemberProgram _program;
        private readonly TopicCaller _caller;
        private readonly ConsumerMembership _member;
        private readonly Dictionary<uint, Reader> _readers = [];
        private bool _isLeaving;

        public Life(MemberProgram program, MemberOptions options, string id)
        {
            _program = program;
            _caller = program.Caller;
            Process = new MemberProcess(_caller) { Committed = CheckCommit };
            _member = new ConsumerMembership(Process, options, id, () => Soon(Follow));
        }

        public MemberProcess Process { get; }

        public void Start() => _member.Start();

        public void Leave()
        {
            _isLeaving = true;
            _member.Leave(() => Soon(End));
        }

        public void End()
        {
            if (Process.HasEnded)
                return;
            Process.HasEnded = true;
            _caller.After(100_000, _program.Restart);
        }

        private void Soon(Action action) => Later(100, action);

        private void Later(double meanMicros, Action action) => _caller.After(meanMicros, () => Process.Run(action));

        private bool IsFaulty(double chance) => _caller.IsRunning && _caller.Random.Chance(chance);

        private string StreamOf(ulong topicId, uint partition) =>
            TopicMember.EffectsOf(_caller.Ledger.Find(topicId), Consumer, (int)partition);

        private void Follow()
        {
            MembershipStatus status = _member.Status;
            if (status.Failure is not null && !_isLeaving)
            {
                if (_program.IsHosted || status.Failure is not TopicException { Error: TopicError.NoTopic })
                    throw new Violation("a member survives faults", $"{_member.Name}: {status.Failure.Message}");
                Leave();
            }
            foreach (OwnedPartition partition in status.Partitions)
            {
                if (_readers.GetValueOrDefault(partition.Number)?.Partition == partition)
                    continue;
                _readers[partition.Number] = new Reader(partition, status.Topic!.Id);
                Fetch(_readers[partition.Number], partition.FirstOffset);
            }
        }

        // As the real readers, a loop fetches ahead: it may meet a gap while earlier messages wait.
        private void Fetch(Reader reader, ulong offset)
        {
            if (reader.Partition.IsLost)
                return;
            ReadScope scope = reader.Partition.Scope;
            if (offset >= scope.Until)
            {
                Later(20_000, () => Fetch(reader, offset));
                return;
            }
            var fetch = new TopicFetch
            {
                TopicId = scope.TopicId,
                Partition = reader.Partition.Number,
                Offset = offset,
                BytesMax = 1_000,
                WaitMs = _caller.MayWait ? 200u : 0,
            };
            string server = _caller.AnyServer();
            _caller.Fetch(server, TopicOperator.Jobs, fetch, page => Process.Run(() =>
            {
                page?.Next = Math.Min(page.Next, scope.Until);
                OnPage(reader, offset, page);
            }));
        }

        private void OnPage(Reader reader, ulong offset, TopicPage? page)
        {
            if (page is { State: PageState.Trimmed })
            {
                reader.Partition.SkipGap(offset, page.First);
                Fetch(reader, page.First);
                return;
            }
            if (page is not { State: PageState.Ok } || page.Next <= offset)
            {
                Later(20_000, () => Fetch(reader, offset));
                return;
            }
            for (ulong received = offset; received < page.Next; received++)
            {
                reader.Waiting.Enqueue(received);
                reader.Received.Add(received);
            }
            if (_program is { MeetsTrims: true, IsHosted: false } && IsFaulty(0.3))
            {
                Later(100_000, () => TrimAndFetch(reader, page.Next));
                return;
            }
            if (_program.IsHosted)
                reader.Drained = () => Fetch(reader, page.Next);
            else
                Later(IsFaulty(0.3) ? 500_000 : 30_000, () => Fetch(reader, page.Next));
            if (!reader.IsBusy)
                Deliver(reader);
        }

        // The reader meets a gap while the messages before it are still unhandled. They must not be committed with it.
        private void TrimAndFetch(Reader reader, ulong offset)
        {
            var trim = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Trim,
                Topic = TopicOperator.Jobs,
                TopicId = reader.Partition.Scope.TopicId,
                Partition = reader.Partition.Number,
                Offset = offset + 1,
                Member = TopicOperator.Signature,
            };
            _caller.Write(TopicCommand.Write(trim), _ => Later(20_000, () => Fetch(reader, offset)));
            Later(200_000, () =>
            {
                if (!reader.IsBusy)
                    Deliver(reader);
            });
        }

        private void Deliver(Reader reader)
        {
            reader.Partition.End();
            reader.IsBusy = reader.Waiting.TryDequeue(out ulong offset);
            if (reader.IsBusy)
                Begin(reader, offset);
            else
                reader.Drained?.Invoke();
        }

        private void Begin(Reader reader, ulong offset)
        {
            if (!reader.Partition.TryBegin(offset + 1))
            {
                reader.Partition.End();
                return;
            }
            Process.CheckLease();
            _caller.Ledger.CheckBoundary(reader.TopicId, Consumer, (int)reader.Partition.Number, offset);
            if (_program.IsHosted && reader.Partition.Assignment.Watch.Suspects(offset))
                _caller.Write(TopicCommand.Write(reader.Partition.MarkOf(offset, begins: true)), _ => { });
            Later(IsFaulty(0.05) ? 400_000 : 500, () => Commit(reader, offset));
        }

        private void Commit(Reader reader, ulong offset)
        {
            string stream = StreamOf(reader.TopicId, reader.Partition.Number);
            if (offset % 3 == 0)
            {
                _program.Handled.Add((stream, offset));
                reader.Partition.CommitLater(offset + 1);
                Deliver(reader);
                return;
            }
            var messages = new TopicMessages { Messages = { TopicLedger.MessageOf(stream, (long)offset + 1, 0) } };
            var publish = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Publish,
                Topic = "effects",
                Messages = messages.ToByteString(),
            };
            // A partition that does not exist has the commit refused, and a wrong offset fails as a condition.
            if (IsFaulty(0.03))
                publish.Partition = 9;
            else if (IsFaulty(0.03))
                publish.Offset = uint.MaxValue;
            var effects = new CommitEffects(null, [publish]);
            reader.Partition.Commit(offset + 1, effects, result => Soon(() => OnCommitted(reader, offset, result)));
        }

        private void OnCommitted(Reader reader, ulong offset, CommitResult result)
        {
            if (result is { Error: null, Outcome: CommitOutcome.Committed }
                && !_caller.Ledger.Has(StreamOf(reader.TopicId, reader.Partition.Number), (long)offset + 1))
                throw new Violation("committed means applied", $"{_member.Name} is told so of offset {offset}");
            bool retries = result.Error is null ? result.Outcome == CommitOutcome.ConditionFailed : _program.IsHosted;
            if (retries)
                Begin(reader, offset);
            else
                Deliver(reader);
        }

        // Only messages that the operator has trimmed before this program fetched them may stay unhandled.
        private void CheckCommit(TopicStep commit)
        {
            string stream = StreamOf(commit.TopicId, commit.Partition);
            for (ulong offset = commit.From; offset < commit.Offset; offset++)
            {
                if (_readers[commit.Partition].Received.Contains(offset) && !_program.Handled.Contains((stream, offset))
                    && !_caller.Ledger.Has(stream, (long)offset + 1))
                    throw new Violation("no commit passes a message that is not handled", $"{commit} passes {offset}");
            }
        }
    }

    private sealed record Reader(OwnedPartition Partition, ulong TopicId)
    {
        public Queue<ulong> Waiting { get; } = [];

        public HashSet<ulong> Received { get; } = [];

        public bool IsBusy { get; set; }

        public Action? Drained { get; set; }
    }
}
