using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>Keeps the offsets of Kafka's groups for their whole life after a <see cref="LagSkip"/>.</summary>
/// <remarks>
/// After the jump, an offset that was committed a moment ago can seem unused for a week. Its group would then skip or
/// repeat messages. The Kafka ports ask for the deletion and do not know of the jump, so the leader refuses it.
/// </remarks>
internal static class KafkaOffsetGrace
{
    /// <summary>Whether a valid command may be appended; refuses it if not.</summary>
    public static bool Admits(ReplicaContext replica, in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        long skippedAtMicros = replica.Log.LagSkippedAtMicros;
        if (skippedAtMicros == 0 || !IsExpiry(command)
            || !LagSkip.Suspends(skippedAtMicros, KafkaGroupRules.UnusedMicrosMax, replica.Time.NowMicros))
            return true;
        replica.Responder.Fail(
            target, Code.Refused, "offsets do not expire for a week after the time in the log has jumped over a lag",
            Responder.TryLater);
        return false;
    }

    private static bool IsExpiry(ReadOnlySpan<byte> command) =>
        KvCommandView.OperationOf(command) == KvCommand.Types.Operation.KafkaCommit
        && KafkaCommit.Parser.ParseOrNull(new StoreCommand(command).TopicBody)?.Kind == KafkaCommit.Types.Kind.Expire;
}
