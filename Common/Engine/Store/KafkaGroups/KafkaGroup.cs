using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaHeartbeat.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>One of Kafka's consumer groups, and the answers that it gives without a change.</summary>
internal sealed class KafkaGroup(KafkaGroupInfo info)
{
    // Kafka Streams joins as a consumer, but its assignments carry tasks, which only its own leader can compute.
    private const string StreamsProtocol = "stream";

    private KafkaTableView? _view;

    /// <summary>All that is replicated.</summary>
    public KafkaGroupInfo Info => info;

    /// <summary>The members that phases and generations count.</summary>
    public IEnumerable<KafkaMember> Classic => info.Members.Where(member => member.IsClassic());

    /// <summary>Reads the table; null if there is none.</summary>
    public KafkaTableView? View => info.Table is null ? null : _view ??= new KafkaTableView(info.Table);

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

    /// <summary>Whether the server can assign for a classic member.</summary>
    public static bool IsPlainConsumer(string protocolType, KafkaMember member) =>
        protocolType == KafkaGroupRules.ConsumerType && member.Protocols.All(one => one.Name != StreamsProtocol);

    /// <summary>A step has been applied.</summary>
    public void DropView() => _view = null;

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
            : member.Id != id ? Error.FencedInstanceId
            : Error.None;
    }

    /// <summary>The same for a request of the classic protocol.</summary>
    public Error IdentifyClassic(string id, string instance, out KafkaMember? member)
    {
        Error error = Identify(id, instance, out member);
        return error == Error.None && !member!.IsClassic() ? Error.UnknownMemberId : error;
    }

    /// <summary>Whether a caller is a member of the present generation.</summary>
    public Error Check(KafkaCaller caller, out KafkaMember? member) =>
        IdentifyClassic(caller.Id, caller.Instance, out member) is not Error.None and var error ? error
        : caller.Generation != info.Generation ? Error.IllegalGeneration
        : Error.None;

    /// <summary>Whether a heartbeat of the consumer protocol counts.</summary>
    /// <param name="caller">With epoch 0, it joins.</param>
    /// <param name="member">The caller, or the member whose place its join would take.</param>
    public Error CheckBeat(KafkaCaller caller, out KafkaMember? member)
    {
        if (caller.Generation == 0)
            return CheckJoin(caller, out member);
        member = Find(caller.Id);
        // librdkafka 2.14 would read on at FENCED_INSTANCE_ID. It ends at this error, which its next join gets if a
        // member of its own protocol has the instance. From a classic one, that join would take the instance back.
        if (member is null && FindInstance(caller.Instance)?.IsClassic() == true)
            return Error.UnreleasedInstanceId;
        if (member is null)
            return Error.FencedMemberEpoch;
        bool isCurrent = caller.Generation == member.Epoch || caller.Generation == member.PreviousEpoch;
        // Epochs are compared by size, so a member whose next one would be lower must join again.
        bool wouldFall = member.Epoch > info.MemberEpoch % KafkaBeats.EpochMax;
        return isCurrent && !member.Away && !wouldFall ? Error.None : Error.FencedMemberEpoch;
    }

    /// <summary>Whether a caller may commit. Members do so before they join, when they give partitions up.</summary>
    public Error CheckCommit(KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions)
    {
        // The phase can be Empty while the group has members of the consumer protocol.
        bool isEmpty = info.Members.Count == 0;
        if (caller.Generation < 0 && isEmpty)
            return Error.None;
        if (CheckEpoch(caller, partitions) is { } verdict)
            return verdict;
        Error error = Check(caller, out _);
        bool mustWait = info.Phase == KafkaPhase.Syncing;
        return error == Error.None && mustWait ? Error.RebalanceInProgress : error;
    }

    /// <summary>The same for a transaction, which may do so in any phase. Older producers name no member.</summary>
    public Error CheckTransaction(KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions)
    {
        bool isUnchecked = caller is { Id: "", Instance: "" } || info.Members.Count == 0;
        if (caller.Generation < 0 && isUnchecked)
            return Error.None;
        Error error = CheckEpoch(caller, partitions) ?? Check(caller, out _);
        // Producers know only the error of the classic protocol.
        return error == Error.StaleMemberEpoch ? Error.IllegalGeneration : error;
    }

    /// <summary>Answers a member's query.</summary>
    public KafkaGroupReply Answer(KafkaHeartbeat heartbeat)
    {
        (Kind kind, KafkaCaller caller) = (heartbeat.Kind, heartbeat.Caller);
        if (kind == Kind.Assigned)
            return AnswerAssigned(caller, heartbeat.Revision);
        KafkaMember? member = null;
        var reply = new KafkaGroupReply
        {
            Error = kind switch
            {
                Kind.Commit => CheckCommit(caller, heartbeat.Partitions),
                Kind.Joined => IdentifyClassic(caller.Id, caller.Instance, out member),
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
            reply.Granted = member.Granted;
        }
        else if (kind == Kind.Joined)
        {
            reply.Waits = info.Generation < caller.Generation;
        }
        bool leads = kind == Kind.Joined && !reply.Waits && member!.Id == info.Leader;
        if (kind == Kind.Plain)
            reply.HasTable = info.Table is not null;
        else
            reply.Groups.Add(leads ? info : Summarize());
        return reply;
    }

    /// <summary>Describes it without its members.</summary>
    public KafkaGroupInfo Summarize(bool withProgress = false) => new()
    {
        Name = info.Name,
        // Readers of summaries, also those of earlier releases, take the empty phase for a group without members.
        Phase = info is { Phase: KafkaPhase.Empty, Members.Count: > 0 }
            ? KafkaPhase.Stable
            : info.Phase,
        Progress = withProgress ? info.ProgressOf() : KafkaProgress.None,
        Generation = info.Generation,
        ProtocolType = info.ProtocolType,
        Protocol = info.Protocol,
        Leader = info.Leader,
        Assigned = info.Assigned,
        Fence = info.Fence,
    };

    /// <summary>Its entry in a snapshot.</summary>
    public byte[] Encode() => info.ToByteArray();

    private KafkaGroupReply AnswerAssigned(KafkaCaller caller, ulong knownRevision)
    {
        Error error = CheckBeat(caller, out KafkaMember? member);
        var reply = new KafkaGroupReply { Error = error };
        if (error == Error.None && info is { Table: null, Members.Count: > 0 })
            reply.Groups.Add(info);
        if (error != Error.None || member is null)
            return reply;
        if (caller.Generation > 0)
            reply.MemberAssignment = View!.AssignmentOf(member);
        if (knownRevision == 0 || knownRevision != member.Revision)
        {
            reply.Found = member;
            reply.Subscription = info.SubscriptionOf(member);
        }
        return reply;
    }

    private Error CheckJoin(KafkaCaller caller, out KafkaMember? replaced)
    {
        KafkaMember? namesake = Find(caller.Id) ?? info.Invited.FirstOrDefault(one => one.Id == caller.Id);
        replaced = namesake ?? FindInstance(caller.Instance);
        if (!Classic.All(member => IsPlainConsumer(info.ProtocolType, member)))
            return Error.GroupIdNotFound;
        if (namesake is not null)
            return namesake.IsClassic() || namesake.Instance != caller.Instance ? Error.FencedInstanceId : Error.None;
        // A classic static member never says that it leaves.
        return replaced is null || replaced.Away || replaced.IsClassic() ? Error.None : Error.UnreleasedInstanceId;
    }

    // Null unless the caller is a member of the consumer protocol. Its epoch may rise while a commit is under way.
    private Error? CheckEpoch(KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions)
    {
        if (View is not { } view || Find(caller.Id) is not { } member || member.IsClassic())
            return null;
        if (member.Away)
            return Error.UnknownMemberId;
        if (caller.Generation == member.Epoch)
            return Error.None;
        bool hasKeptAll =
            partitions.Any() && partitions.All(ofTopic => view.HasOwnedSince(member, caller.Generation, ofTopic));
        return caller.Generation < member.Epoch && hasKeptAll ? Error.None : Error.StaleMemberEpoch;
    }
}
