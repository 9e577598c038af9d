using Chorus.Common.Protocol;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Heartbeat = Chorus.Common.Protocol.KafkaHeartbeat.Types.Kind;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>
/// A door's part in the rebalances of Kafka's groups. It keeps no state, so any door serves any group. A client that
/// waits for a response sends no heartbeats; the questions of its door keep its session instead.
/// </summary>
/// <param name="store">The groups.</param>
/// <param name="firstDelayMs">How long the first members of a group wait for more.</param>
internal sealed class KafkaMembership(IKafkaGroupStore store, uint firstDelayMs)
{
    private const long PauseMsMin = 5;
    private const long PauseMsMax = 200;

    /// <summary>Joins, and waits for the generation.</summary>
    /// <param name="group">A valid name.</param>
    /// <param name="step">A valid INVITE, ADD or JOIN.</param>
    /// <param name="cancellation">The client has gone.</param>
    /// <returns>The generation is the one group of the reply; it has its members if this one leads.</returns>
    public async Task<KafkaGroupReply> JoinAsync(string group, KafkaGroupStep step, CancellationToken cancellation)
    {
        step.DelayMs = firstDelayMs;
        KafkaGroupReply reply = await WriteAsync(group, step, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.CoordinatorLoadInProgress)
        {
            step.Replaces = reply.Member;
            reply = await WriteAsync(group, step, cancellation).ConfigureAwait(false);
        }
        if (reply.Error != Error.None)
            return reply;
        if (step.Kind == Kind.Invite)
            return new KafkaGroupReply { Error = Error.MemberIdRequired };
        var caller = new KafkaCaller
        {
            Id = step.Member.Id,
            Instance = step.Member.Instance,
            Generation = reply.Generation,
        };
        return await WaitAsync(group, Heartbeat.Joined, caller, cancellation).ConfigureAwait(false);
    }

    /// <summary>Notes that the caller has asked, stores the assignments if it leads, and waits for its own.</summary>
    public async Task<KafkaGroupReply> SyncAsync(
        string group, KafkaCaller caller, IEnumerable<KafkaMember> assignments, CancellationToken cancellation)
    {
        KafkaGroupReply reply = await AskAsync(group, Heartbeat.Synced, caller, cancellation).ConfigureAwait(false);
        if (!reply.Waits)
            return reply;
        var step = new KafkaGroupStep { Kind = Kind.Sync, Caller = caller };
        if (reply.Groups[0].Leader == caller.Id)
            step.Members.Add(assignments);
        if (await WriteAsync(group, step, cancellation).ConfigureAwait(false) is { Error: not Error.None } refusal)
            return refusal;
        return await WaitAsync(group, Heartbeat.Synced, caller, cancellation).ConfigureAwait(false);
    }

    /// <summary>Keeps a member's session, and says whether its generation goes on.</summary>
    /// <returns>The answer, and the version of the state that gave it.</returns>
    public ValueTask<(KafkaGroupReply Reply, ulong Version)> HeartbeatAsync(
        string group, KafkaCaller caller, CancellationToken cancellation) =>
        store.AskAsync(KafkaGroupCommand.Heartbeat(group, Heartbeat.Plain, caller), cancellation);

    /// <summary>Removes members, which are named by id or instance.</summary>
    public ValueTask<KafkaGroupReply> LeaveAsync(
        string group, IEnumerable<KafkaMember> members, CancellationToken cancellation) =>
        WriteAsync(group, new KafkaGroupStep { Kind = Kind.Leave, Members = { members } }, cancellation);

    private ValueTask<KafkaGroupReply> WriteAsync(string group, KafkaGroupStep step, CancellationToken cancellation) =>
        store.ChangeAsync(KafkaGroupCommand.Write(group, step), cancellation);

    private async ValueTask<KafkaGroupReply> AskAsync(
        string group, Heartbeat kind, KafkaCaller caller, CancellationToken cancellation) =>
        (await store.AskAsync(KafkaGroupCommand.Heartbeat(group, kind, caller), cancellation).ConfigureAwait(false))
            .Reply;

    private async Task<KafkaGroupReply> WaitAsync(
        string group, Heartbeat kind, KafkaCaller caller, CancellationToken cancellation)
    {
        for (long pauseMs = PauseMsMin; ; pauseMs = Math.Min(2 * pauseMs, PauseMsMax))
        {
            if (await AskAsync(group, kind, caller, cancellation).ConfigureAwait(false) is { Waits: false } reply)
                return reply;
            await store.DelayAsync(pauseMs, cancellation).ConfigureAwait(false);
        }
    }
}
