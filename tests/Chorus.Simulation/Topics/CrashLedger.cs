using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Checks that an ordered consumer blames a message for exactly the crashes during its calls.</summary>
internal sealed class CrashLedger(Situations seen)
{
    private ConsumerInfo? _before;

    /// <summary>After each command, with its first step.</summary>
    public void Check(TopicState state, TopicStep step)
    {
        ConsumerInfo? before = _before;
        _before = state.Find(TopicOperator.Jobs)?.Consumers.GetValueOrDefault(MemberProgram.Consumer)?.Info.Clone();
        if (before is null || _before is not { } after || step.Kind is Kind.Mark or Kind.Commit)
            return;
        string[] crashed =
        [
            .. before.Members.Select(one => one.Name).Except(after.Members.Select(one => one.Name))
                .Where(name => step.Kind != Kind.Leave || name != step.Member),
        ];
        foreach ((ConsumerPosition old, ConsumerPosition now) in before.Positions.Zip(after.Positions))
        {
            if (now.Watch is not { } watch)
                continue;
            bool isBlamed = crashed.Contains(old.Watch?.Member);
            seen.NoteIf(isBlamed, Situation.CrashCounted);
            if (watch.Lapses != (old.Watch?.Lapses ?? 0) + Math.Min(crashed.Length, 1)
                || watch.Crashes != (old.Watch?.Crashes ?? 0) + (isBlamed ? 1 : 0))
                throw new Violation("only a crash counts as one", $"{step} turns {old} into {now}");
        }
    }
}
