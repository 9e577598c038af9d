using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>
/// The changes of topics for which <see cref="Rights.Consume"/> is enough. All others need <see cref="Rights.Write"/>,
/// and so does a new kind of step until it is listed here.
/// </summary>
internal static class ConsumerRights
{
    /// <summary>Workers recognize by these words that their role, and not one job, has caused a denial.</summary>
    public const string DenialText = "may only consume";

    // What a worker gives its dead-letter topic.
    private static readonly TopicSettings KeepsLetters = new() { AgeMs = 0, UntilConsumed = true };

    /// <summary>What a command needs that has these steps, and no keys.</summary>
    public static Rights OfSteps(IReadOnlyList<TopicStep> steps) =>
        steps.All(step => OfStep(step, steps) == Rights.Consume) ? Rights.Consume : Rights.Write;

    /// <summary>What one step of a command needs on its own topic.</summary>
    public static Rights OfStep(TopicStep step, IReadOnlyList<TopicStep> command) =>
        command.Count <= TopicLimits.StepsMax && IsAllowed(step, command) ? Rights.Consume : Rights.Write;

    /// <summary>What a step names. Creating a replayer moves nothing, so it concerns only the topic.</summary>
    public static Resource ResourceOf(TopicStep step) => step.Consumer.Length == 0 || JobRules.IsReplayer(step.Consumer)
        ? Resource.Topic(step.Topic)
        : Resource.Consumer(step.Topic, step.Consumer);

    /// <summary>What a consumer needs on the topic to which it gives its jobs up.</summary>
    /// <remarks>Only the default name counts. A caller that could choose the topic could publish to any.</remarks>
    public static Rights OfDeadLetters(string topic, string consumer, string deadLetters) =>
        JobRules.DeadLettersOf(topic, consumer) == deadLetters ? Rights.Consume : Rights.Write;

    private static bool IsAllowed(TopicStep step, IReadOnlyList<TopicStep> command) => step.Kind switch
    {
        // A worker creates the replayer of its dead letters in this way, at the first letter.
        _ when JobRules.IsReplayer(step.Consumer) =>
            step is { Kind: Kind.Join or Kind.Leave, Member: JobRules.ReplayerCreator, HasOffset: false }
            && step.LeaseMs == TopicLimits.LeaseMsMin,
        Kind.Leave => !step.HasOffset,
        // A RESET is how a new consumer gets its first offsets, and a commit in Kafka can set any offset too.
        Kind.Join or Kind.Commit or Kind.Reset or Kind.Mark or Kind.Settle => true,
        _ when step.Kind.IsTake() => true,
        _ when step.Kind.IsShare() => !step.Converts,
        Kind.Publish => command.Any(other => GivesUpTo(other, step.Topic)),
        Kind.Create => JobRules.MayBeDeadLetters(step.Topic) && KeepsLetters.Equals(step.Settings),
        _ => false,
    };

    private static bool GivesUpTo(TopicStep step, string deadLetters) => step.Kind is Kind.Commit or Kind.Settle
        && OfDeadLetters(step.Topic, step.Consumer, deadLetters) == Rights.Consume;
}
