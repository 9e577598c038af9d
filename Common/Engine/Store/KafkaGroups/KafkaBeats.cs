using Chorus.Common.Protocol;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Common.KeyValue;

/// <summary>Carries out the steps of a member of the consumer protocol (KIP-848).</summary>
/// <param name="group">The group.</param>
/// <param name="version">The version of the command.</param>
/// <param name="roomBytes">How much the group may grow.</param>
internal sealed class KafkaBeats(KafkaGroup group, ulong version, long roomBytes)
{
    /// <summary>
    /// The highest epoch of a member. librdkafka reads the member id of a response up to a zero byte, and relies on the
    /// epoch to begin with one.
    /// </summary>
    public const int EpochMax = (1 << 24) - 1;

    private const int FirstEpochMax = 1 << 23;

    private readonly KafkaGroupInfo _info = group.Info;

    /// <summary>Joins or updates a member, releases partitions, and grants those that are free.</summary>
    public Error Beat(KafkaGroupStep step)
    {
        Error error = group.CheckBeat(step.Caller, out KafkaMember? known);
        if (error != Error.None)
            return error;
        // A delayed step was decided for a state of the member that a later heartbeat has changed.
        bool isOvertaken = (known?.Id ?? "") != step.Replaces || (known?.Revision ?? 0) != step.Revision;
        if (isOvertaken)
            return Error.CoordinatorLoadInProgress;
        if (!HasRoom(step, known))
            return Error.GroupMaxSizeReached;
        KafkaMember member = step.Caller.Generation == 0 ? Join(step, known) : known!;
        // A mere grant raises the epoch too, so that a late commit from before it does not count for the partition.
        member.Epoch = NextEpoch();
        member.PreviousEpoch = step.Caller.Generation;
        member.Revision = version;
        member.RebalanceMs = step.Member.RebalanceMs;
        if (step.Subscription is not null)
        {
            KafkaRoster.Subscribe(_info, member, step.Subscription);
            KafkaRoster.FollowMembers(_info);
        }
        var table = new KafkaTableChanges(_info);
        if (step.Caller.Generation == 0)
            table.ReleaseAll(member);
        else if (table.Release(member, step))
            group.Timers.NoteRelease(member.Id);
        table.Grant([member]);
        return Error.None;
    }

    /// <summary>The process of a static member ends. Its targets wait for the next one, for a session.</summary>
    public Error Depart(KafkaCaller caller)
    {
        if (group.Find(caller.Id) is not { Instance.Length: > 0 } member || member.IsClassic())
            return Error.UnknownMemberId;
        member.Away = true;
        member.Revision = _info.Fence = version;
        new KafkaTableChanges(_info).ReleaseAll(member);
        group.Timers.Forget(member.Id);
        return Error.None;
    }

    private bool HasRoom(KafkaGroupStep step, KafkaMember? known)
    {
        if (known is null && _info.Members.Count + _info.Invited.Count >= KafkaGroupRules.MembersMax)
            return false;
        long growthBytes = KafkaRoster.GrowthBytes(_info, known, step.Subscription, hasTable: true);
        if (step.Caller.Generation == 0)
            growthBytes += step.Member.CalculateSize() - (known?.CalculateSize() ?? 0);
        return growthBytes <= Math.Max(0, roomBytes);
    }

    // The member inherits the targets of the one whose id or instance it has.
    private KafkaMember Join(KafkaGroupStep step, KafkaMember? known)
    {
        KafkaMember member = step.Member;
        if (known is null)
            _info.Members.Add(member);
        else
        {
            _info.Members[_info.Members.IndexOf(known)] = member;
            _info.Fence = version;
            member.Number = known.Number;
            group.Timers.Forget(known.Id);
        }
        _info.ProtocolType = KafkaGroupRules.ConsumerType;
        _info.Table ??= new KafkaTable
        {
            Epoch = _info.TableEpoch,
            PlannedEpoch = _info.TableEpoch,
            AwaitsClaims = _info.Members.Count > 1,
        };
        return member;
    }

    // Members keep their ids when their group is dropped. Its successor begins at the version, to avoid their epochs.
    private int NextEpoch()
    {
        if (_info.MemberEpoch is 0 or EpochMax)
            _info.MemberEpoch = (int)(version % FirstEpochMax);
        return ++_info.MemberEpoch;
    }
}
