using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaHeartbeat.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>One of Kafka's consumer groups, and the answers that it gives without a change.</summary>
internal sealed class KafkaGroup(KafkaGroupInfo info)
{
    /// <summary>All that is replicated.</summary>
    public KafkaGroupInfo Info => info;

    /// <summary>The slot of its name.</summary>
    public int Slot { get; } = SlotOf(info.Name);

    /// <summary>What this node has measured as leader.</summary>
    public KafkaGroupTimers Timers { get; } = new(info);

    /// <summary>The length of its record; 0 while it is not stored.</summary>
    public int Bytes { get; set; }

    /// <summary>What it contributes to the digest; null if it has changed since that was computed.</summary>
    public ulong? DigestTerm { get; set; }

    /// <summary>The slot of a name.</summary>
    public static int SlotOf(string name) => ShardSlots.Of(Encoding.UTF8.GetBytes(name));

    /// <summary>Finds a member by its id.</summary>
    public KafkaMember? Find(string id) => info.Members.FirstOrDefault(member => member.Id == id);

    /// <summary>Finds a static member.</summary>
    public KafkaMember? FindInstance(string instance) =>
        instance.Length == 0 ? null : info.Members.FirstOrDefault(member => member.Instance == instance);

    /// <summary>Finds the member that a request names, or says why there is none.</summary>
    public Error Identify(string id, string instance, out KafkaMember? member)
    {
        member = instance.Length > 0 ? FindInstance(instance) : Find(id);
        // A client that has dropped its id after an outage was not replaced, and would take "fenced" as fatal.
        return member is null || id.Length == 0 ? Error.UnknownMemberId
            : member.Id != id && !KafkaGroupMutants.ReplacedMembersGoOn ? Error.FencedInstanceId
            : Error.None;
    }

    /// <summary>Whether a caller is a member of the present generation.</summary>
    public Error Check(KafkaCaller caller, out KafkaMember? member) =>
        Identify(caller.Id, caller.Instance, out member) is not Error.None and var error ? error
        : caller.Generation != info.Generation ? Error.IllegalGeneration
        : Error.None;

    /// <summary>Whether a caller may commit. Members do so before they join, when they give partitions up.</summary>
    public Error CheckCommit(KafkaCaller caller) =>
        caller.Generation < 0 && info.Phase == KafkaPhase.Empty ? Error.None
        : Check(caller, out _) is not Error.None and var error ? error
        : info.Phase == KafkaPhase.Syncing && !KafkaGroupMutants.CommitsWhileSyncing ? Error.RebalanceInProgress
        : info.Phase == KafkaPhase.Joining && KafkaGroupMutants.NoCommitsWhileJoining ? Error.RebalanceInProgress
        : Error.None;

    /// <summary>The same for a transaction, which may do so in any phase. Older producers name no member.</summary>
    public Error CheckTransaction(KafkaCaller caller)
    {
        bool isUnchecked = caller is { Id: "", Instance: "" } || info.Phase == KafkaPhase.Empty;
        return caller.Generation < 0 && isUnchecked ? Error.None : Check(caller, out _);
    }

    /// <summary>Answers a member's query.</summary>
    public KafkaGroupReply Answer(Kind kind, KafkaCaller caller)
    {
        KafkaMember? member = null;
        var reply = new KafkaGroupReply
        {
            Error = kind switch
            {
                Kind.Commit => CheckCommit(caller),
                Kind.Joined => Identify(caller.Id, caller.Instance, out member),
                _ => Check(caller, out member),
            },
        };
        if (reply.Error != Error.None)
            return reply;
        // A door may miss the stable phase, so the assignment is still given when the next rebalance has begun.
        if (info.Phase == KafkaPhase.Joining && (kind == Kind.Plain || (kind == Kind.Synced && !info.Assigned)))
            reply.Error = Error.RebalanceInProgress;
        else if (kind == Kind.Synced)
        {
            reply.Waits = !info.Assigned || (info.Phase == KafkaPhase.Stable && member!.Unsynced);
            reply.Assignment = member!.Assignment;
        }
        else if (kind == Kind.Joined)
        {
            reply.Waits = KafkaGroupMutants.DoorsWaitForPhases
                ? info.Phase == KafkaPhase.Joining
                : info.Generation < caller.Generation;
        }
        if (kind != Kind.Plain)
            reply.Groups.Add(kind == Kind.Joined && !reply.Waits && member!.Id == info.Leader ? info : Summarize());
        return reply;
    }

    /// <summary>Describes it without its members.</summary>
    public KafkaGroupInfo Summarize() => new()
    {
        Name = info.Name,
        Phase = info.Phase,
        Generation = info.Generation,
        ProtocolType = info.ProtocolType,
        Protocol = info.Protocol,
        Leader = info.Leader,
        Assigned = info.Assigned,
        Fence = info.Fence,
    };

    /// <summary>Its entry in a snapshot.</summary>
    public byte[] Encode() => info.ToByteArray();
}
