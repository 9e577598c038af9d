namespace Chorus.Common.Protocol;

/// <summary>
/// The only code that reads the words of an error or a notice. It recognizes what released servers say in no other way,
/// so these words must not change. Whatever is new gets a code, a <see cref="RefusalReason"/> or a field instead.
/// </summary>
internal static class ReleasedTexts
{
    /// <summary>Whether a server has refused a command because it is no Kvstore.</summary>
    public static bool SaysUnknownOperation(Code code, string message) =>
        code == Code.BadRequest && message == KvCommandView.UnknownOperation;

    /// <summary>
    /// Whether a denial is due to the role <c>consumer</c>. It cannot have a reason of its own, because released
    /// clients recognize a denial only by <see cref="RefusalReason.Denied"/>.
    /// </summary>
    public static bool SaysMayOnlyConsume(string message) =>
        message.Contains(ConsumerRights.DenialText, StringComparison.Ordinal);

    /// <summary>Whether a server has refused a command because it is too old for one of its topic steps.</summary>
    public static bool SaysUnknownStep(Code code, string message) =>
        code == Code.BadRequest && message == TopicRules.UnknownStep;

    /// <summary>Whether a join was refused because the node belongs to another cluster.</summary>
    public static bool SaysOtherCluster(JoinReply reply) => reply.Code == Code.BadRequest
        && reply.Message.EndsWith(" has the data of another cluster", StringComparison.Ordinal);

    /// <summary>Whether the refusal of a full topic names another message than the one at a position.</summary>
    /// <remarks>Sessions store that refusal, so command version 6 has fixed its fields and its words.</remarks>
    public static bool BlamesOtherThan(ConsumerPosition position, string refusal) =>
        refusal.Contains(JobRules.UnfinishedText, StringComparison.Ordinal)
        && !refusal.Contains($" {position.Offset} of partition {position.Partition}.", StringComparison.Ordinal);
}
