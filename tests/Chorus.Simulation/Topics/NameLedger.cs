using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Simulation.Topics;

/// <summary>For ten minutes an idempotency key stands for the first content that has taken effect under it.</summary>
internal sealed class NameLedger(KvStateMachine store, Situations seen)
{
    private const long LifetimeMicros = 600_000_000;

    // The topic is null for transactions.
    private readonly Dictionary<(ModelTopic? Topic, ByteString Name), (string Content, long Micros)> _first = [];

    /// <summary>Whether the command version with these rules is switched on.</summary>
    public bool AreChecked => store.Topics.EnabledVersion >= CommandVersions.CheckedRepeats;

    /// <summary>Follows a command that has no topic steps.</summary>
    public void ApplyEdit(AppliedLog.Applied applied, long timeMicros)
    {
        var edit = new StoreCommand(applied.Command);
        if (!MarkerKeys.IsMarked(edit))
            return;
        Failure failure = TopicReply.Parser.ParseFrom(applied.Answer).Failure;
        Judge(
            (null, ByteString.CopyFrom(edit.View.Value)), Convert.ToHexString(edit.Key), applied.Code == Code.Ok,
            failure, timeMicros);
    }

    /// <summary>Follows the first step of any other.</summary>
    public void ApplyStep(ModelTopic? topic, TopicStep step, TopicReply reply, long timeMicros)
    {
        seen.NoteIf(step.Content != 0 && reply.Failure == Failure.OtherContent, Situation.OtherInputRefused);
        if (step.RequestName.IsEmpty || topic is null)
            return;
        bool hasEffect = reply is { Failure: Failure.None, Results: [{ Skipped: 0 }] };
        Judge((topic, step.RequestName), step.Producer, hasEffect, reply.Failure, timeMicros);
    }

    private void Judge((ModelTopic?, ByteString) name, string content, bool hasEffect, Failure failure, long timeMicros)
    {
        bool isKnown = _first.TryGetValue(name, out var first) && timeMicros - first.Micros < LifetimeMicros;
        bool isOther = isKnown && first.Content != content;
        if (isOther && hasEffect)
            throw new Violation("a name stands for one content", $"{content} takes effect after {first.Content}");
        if (!isOther && failure == Failure.OtherContent)
            throw new Violation("only other content is refused for its name", $"{content} is refused");
        seen.NoteIf(failure == Failure.OtherContent, Situation.OtherContentRefused);
        if (hasEffect && !isKnown && AreChecked)
            _first[name] = (content, timeMicros);
    }
}
