using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>Gives the timers of Kafka's consumer groups their time and heartbeats. Used by the loop's thread.</summary>
internal sealed class KafkaSessions(ReplicaContext replica, KafkaGroupMachine groups)
{
    /// <summary>Notes a heartbeat, which then goes on as a query. Only the leader has timers.</summary>
    /// <returns>False if it is refused.</returns>
    public bool TryHear(in ReplyTarget target, ReadOnlySpan<byte> heartbeat)
    {
        if (replica.Node.Role == Role.Leader)
        {
            groups.Hear(new StoreCommand(heartbeat));
            return true;
        }
        replica.Responder.Fail(
            target, Code.NotLeader, "only the leader takes heartbeats", "Send it to the leader",
            replica.Link.ClientAddressOf(replica.Node.Leader));
        return false;
    }

    /// <summary>The state is about to be asked for its due commands.</summary>
    public void BeginDue() => groups.BeginDue(replica.Node.Term, replica.Clock.MonotonicMicros);
}
