using Chorus.Common.Protocol;
using Chorus.Simulation.KafkaClients;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>
/// Plays exact races of heartbeats in a healthy group of two members. Among random faults, each of them is rare. The
/// usual checks judge the outcome.
/// </summary>
/// <param name="world">Has no random faults, and only the first of the operator's topics.</param>
/// <param name="ledger">Of the group.</param>
/// <param name="awaitRest">Runs the world until a group of so many members is at rest.</param>
internal sealed class HeartbeatScripts(KafkaWorld world, OwnershipLedger ledger, Action<int> awaitRest)
{
    private const int Members = 2;

    // Enough for another heartbeat and a plan, and shorter than the timeout of a request.
    private const long DelayMicros = 300_000;

    private static readonly string Existing = GroupOperator.Topics[0];
    private static readonly string Absent = GroupOperator.Topics[1];

    public void Run()
    {
        ModelMember first = Start("p");
        ModelMember second = Start("q");
        awaitRest(Members);
        DelayBeatPastMissedEpoch(first);
        // Which of the two keeps the partitions that it had depends on the planner.
        RevokeUnreportedGrant(first, second);
        RevokeUnreportedGrant(second, first);
    }

    private static Predicate<byte[]> IsBeatOf(ModelMember member) => bytes =>
    {
        var command = new StoreCommand(bytes);
        if (command.Operation != KvCommand.Types.Operation.KafkaGroupWrite)
            return false;
        KafkaGroupStep step = KafkaGroupStep.Parser.ParseFrom(command.TopicBody);
        return step.Kind == KafkaGroupStep.Types.Kind.Beat && step.Caller.Id == member.Name;
    };

    // The member misses the epoch of its first heartbeat. The step of its second is delayed, and the third asks for
    // what the first has stored. Once that has told the member its epoch, the delayed step must not replace the epoch.
    private void DelayBeatPastMissedEpoch(ModelMember member)
    {
        world.Writes.LoseResponse(IsBeatOf(member));
        member.Topics = [Existing, Absent];
        AwaitFault();
        world.Writes.DelayRequest(IsBeatOf(member), DelayMicros);
        member.Topics = [Existing];
        AwaitFault();
        member.Topics = [Existing, Absent];
        awaitRest(Members);
    }

    // The heir is granted the partitions of its rival, which returns before the door has told the heir. The heir never
    // gets them, so it would never report that it has given them up.
    private void RevokeUnreportedGrant(ModelMember heir, ModelMember rival)
    {
        if (rival.Held.Count == 0)
            return;
        world.Writes.DelayResponse(IsBeatOf(heir), DelayMicros);
        rival.Topics = [Absent];
        AwaitFault();
        rival.Topics = [Existing];
        awaitRest(Members);
    }

    private void AwaitFault() => world.Store.Await("a heartbeat writes", () => world.Writes.HasStruck);

    private ConsumerMember Start(string name)
    {
        var member = new ConsumerMember(world, ledger, name, instance: "") { Topics = [Existing] };
        world.Store.Watch(member.RunAsync(untilMicros: long.MaxValue));
        return member;
    }
}
