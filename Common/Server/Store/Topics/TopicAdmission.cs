using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Decides which commands for topics a leader appends, by the applied state and by the commands that it has appended
/// since. Used by the loop's thread.
/// </summary>
internal sealed class TopicAdmission(ReplicaContext replica, TopicPort port, TopicState state, TopicService service)
    : IAdmissionCheck
{
    private readonly PendingTopicWrites _pending = new();
    private readonly SizeAdmission _sizes = new(replica, state, service.Cleaner.Rounds);

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (!ChangesTopics(command, version, out StoreCommand read))
            return true;
        if (TopicCommand.HasStepOf(read, StepSender.Leader))
        {
            // Such a step is alone in its command.
            string kind = TopicCommand.KindOf(read).ToString().ToUpperInvariant();
            replica.Responder.Fail(target, Code.BadRequest, $"only the leader writes a {kind}", "Leave that to it");
            return false;
        }
        if (!service.Admits(target, command))
            return false;
        lock (state.Lock)
            return _sizes.Admits(target, read);
    }

    /// <inheritdoc/>
    public void NoteAppend(LogIndex index, ReadOnlySpan<byte> command, byte version)
    {
        if (ChangesTopics(command, version, out _))
            _pending.Add(replica.Node.Term, index, command);
    }

    /// <summary>The state at an index is about to plan trims.</summary>
    public void BeginDue(LogIndex applied) => _pending.Forget(replica.Node.Term, applied);

    /// <summary>See <see cref="SizeAdmission.AwaitsPass"/>. Needs the lock of the state.</summary>
    public bool AwaitsPass(Topic topic) => _sizes.AwaitsPass(topic);

    /// <summary>Whether a TRIM could remove what newer settings keep.</summary>
    public bool IsOutdated(byte[] due) => _pending.Outdates(due);

    /// <summary>
    /// Appends <see cref="TopicCommand.NewRules"/> if a valid command needs them. Until all members know them, a
    /// harmless command does without.
    /// </summary>
    /// <returns>False if the command is refused.</returns>
    public bool TryAdoptRules(in ReplyTarget target, ReadOnlySpan<byte> command, byte version)
    {
        RulesNeed need = ChangesTopics(command, version, out StoreCommand read) ? NeedOf(read) : RulesNeed.None;
        if (need == RulesNeed.None || (need == RulesNeed.Useful && !port.AdoptsRulesEarly))
            return true;
        // The rules would lock out a member of 0.3.0 that is down, although nobody has asked for a new feature.
        Code code = replica.Survey.Check(
            CommandVersions.Retention, out string message, out string cure, needsAllAnswers: true);
        if (code == Code.Refused && need == RulesNeed.Useful)
            return true;
        if (code == Code.Refused)
        {
            message = $"with the retention of 0.3.0 this size could empty the topic, and {message}";
            cure += "; until then, Client topic trim removes old messages";
        }
        if (code != Code.Ok)
            replica.Responder.Fail(target, code, message, cure);
        byte[] rules = TopicCommand.NewRules;
        if (code != Code.Ok || !replica.Proposals.HasRoom(target, RecordHeader.SizeBytes + rules.Length))
            return false;
        replica.Proposals.Append(RecordKind.Command, replica.Time.NowMicros, rules, CommandVersions.Retention);
        return true;
    }

    // The version spares most commands another parse.
    private static bool ChangesTopics(ReadOnlySpan<byte> command, byte version, out StoreCommand read)
    {
        read = version >= CommandVersions.Topics ? new StoreCommand(command) : default;
        return read.ChangesTopics;
    }

    private RulesNeed NeedOf(in StoreCommand command)
    {
        if (!TopicCommand.HasSettings(command))
            return RulesNeed.None;
        // The most that the entries which are not applied yet may publish.
        (LogIndex applied, Term term) = (replica.Applier.AppliedIndex, replica.Applier.AppliedTerm);
        long comingBytes = term == replica.Node.Term
            ? _pending.BytesAfter(term, applied)
            : replica.Log.BytesBetween(applied.Next, replica.Log.LastIndex.Next);
        lock (state.Lock)
            return Retention.NeedOf(state, command.ReadTopicSteps()!.Steps[0], comingBytes);
    }
}
