using System.Globalization;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>What is said of an operation that ends without an answer.</summary>
internal sealed class Outcomes(Connections connections, ClusterChoice cluster, LeaderSearch search, TimeSpan timeout)
{
    private const string UnknownCure =
        "Check whether it took effect before you send it again: it may have been applied, or may still be";
    private const string UnknownMeaning = "the write may or may not have been applied";
    private const int ServersNamedMax = 5;

    internal ClientResult AtDeadline(Operation operation)
    {
        string time = timeout.TotalSeconds.ToString("0.###", CultureInfo.InvariantCulture);
        // The deadline may fall into any attempt; what held up the earlier ones is the cause all the same.
        string cause = operation.Refusal is { Code: not Code.Ok, Message.Length: > 0 } refusal
            ? $" (the response to an earlier attempt: {refusal.Message})"
            : "";
        if (operation is { State: OperationState.Sent, IsWrite: true })
            return Unknown($"{operation.Connection!.Endpoint} did not answer within {time} s{cause}: {UnknownMeaning}");

        if (operation.MayBeApplied)
            return Unknown($"no response arrived within {time} s, even after a retry{cause}: {UnknownMeaning}");

        if (KeyFaultOf(operation, isFinal: false) is { } keys)
            return keys;

        if (operation.State == OperationState.Sent)
        {
            return NotLeader(
                $"{operation.Connection!.Endpoint} did not answer within {time} s{cause}",
                "Check that a majority of the replicas is running; Client status shows each of them");
        }

        if (operation.Refusal.Code != Code.Ok)
            return operation.Refusal;
        if (operation.Target is { } target)
        {
            return connections.All.Find(connection => connection.Endpoint == target)?.Objection is { } wrong
                ? new ClientResult(Code.BadRequest, default, 0, wrong.Message, wrong.Cure)
                : UnknownNames(connections.All.Where(connection => connection.Endpoint == target))
                    ?? NotLeader($"{target} could not be reached within {time} s", "Check that it is running");
        }

        return Unsent(time);
    }

    /// <summary>The result of an operation that CURVE keys keep from its server; null if they do not.</summary>
    /// <param name="operation">One that cannot have been applied.</param>
    /// <param name="isFinal">Whether only a fault counts that waiting cannot correct, at every server.</param>
    internal ClientResult? KeyFaultOf(Operation operation, bool isFinal)
    {
        List<Connection> asked = connections.ToServers.FindAll(
            connection => operation.Target is not { } target || connection.Endpoint == target);
        static KeyFault? FaultOf(Connection connection) => connection.Socket.Diagnosis?.Fault;
        if (asked.Exists(static connection => connection.Cluster is not null)
            || asked.Select(FaultOf).FirstOrDefault(static fault => fault is not null) is not { } found
            || (isFinal && !asked.TrueForAll(static one => FaultOf(one) is { IsFinal: true })))
            return null;
        ClientResult result = operation.Target is null
            ? NotLeader($"{found.Message}; nothing was done", found.Cure)
            : new ClientResult(Code.BadRequest, default, 0, found.Message, found.Cure);
        return result with { IsKeyFault = true };
    }

    internal static ClientResult Unrouted => NotLeader(
        "the store is sharded, and its map could not be read; nothing was done",
        "List servers of another group, too") with
    { NeedsRoute = true };

    internal static ClientResult Lost(Operation operation) =>
        Unknown($"the connection to {operation.Connection!.Endpoint} broke before it responded: {UnknownMeaning}");

    internal static ClientResult Expired() =>
        Unknown($"the session expired before a response arrived: {UnknownMeaning}");

    internal static ClientResult ClusterReplaced() =>
        Unknown($"another cluster replaced the client's before a response arrived: {UnknownMeaning}");

    internal static ClientResult RefusedLater(in ClientResult refusal) =>
        Unknown($"no response arrived, and the retry failed: {refusal.Message}; {UnknownMeaning}");

    internal static ClientResult Cancelled(Operation operation) => Ended(operation, "the wait was cancelled");

    internal static ClientResult Closed(Operation operation) => Ended(operation, "the client was closed");

    internal static ClientResult Aborted(Operation operation) =>
        Ended(operation, "the client has stopped after an exception");

    internal static ClientResult NeverBegun() =>
        NotLeader("the wait was cancelled before it was sent; nothing was done", "");

    internal static ClientResult TooLarge(int length, int lengthMax) => new(
        Code.TooLarge,
        default,
        0,
        string.Create(CultureInfo.InvariantCulture, $"the request has {length} bytes; the limit is {lengthMax}"),
        "Split the value");

    private static ClientResult Ended(Operation operation, string why)
    {
        if (operation.State != OperationState.Sent && !operation.MayBeApplied)
            return NotLeader($"{why} before it was sent; nothing was done", "");
        return operation.IsWrite
            ? Unknown($"{why} before a response arrived: {UnknownMeaning}")
            : new ClientResult(Code.OutcomeUnknown, default, 0, $"{why} before a response arrived", "");
    }

    private static ClientResult Unknown(string message) =>
        new(Code.OutcomeUnknown, default, 0, message, UnknownCure);

    private static ClientResult NotLeader(string message, string cure) =>
        new(Code.NotLeader, default, 0, message, cure);

    // Where all servers are given by names that lead nowhere.
    private static ClientResult? UnknownNames(IEnumerable<Connection> connections)
    {
        string[] failures = [.. connections.Select(static connection => connection.Socket.NameFailure).Distinct()];
        return failures.Length == 0 || failures.Contains("")
            ? null
            : NotLeader(
                $"{string.Join("; ", failures.Take(ServersNamedMax))}; nothing was done",
                "Check the host name and this machine's DNS settings");
    }

    // A user may list servers of several groups, but the addresses from the map should all be this group's.
    private bool IsTakenByOtherGroup(Connection connection) =>
        connections.HasGateways && connection.Configured && cluster.IsForeign(connection);

    private ClientResult Unsent(string time)
    {
        List<Connection> known = connections.ToServers;
        string servers = string.Join(", ", known.Take(ServersNamedMax).Select(static one => one.Endpoint));
        if (known.Count > ServersNamedMax)
            servers += ", ...";
        int connected = known.Count(static one => one.HasResponded || one.Relayed is { IsConnected: true });
        if (!search.CanSend(long.MaxValue) && known.Find(cluster.IsStranger) is { } foreign)
        {
            ClientResult other = cluster.Foreign(foreign, Code.NotLeader);
            return other with { Message = $"no leader was found within {time} s: {other.Message}" };
        }
        if (!search.CanSend(long.MaxValue) && known.Find(IsTakenByOtherGroup) is { } taken)
        {
            return NotLeader(
                $"no leader was found within {time} s: {taken.Endpoint} now belongs to another group of the store "
                    + $"(cluster {taken.Cluster}); nothing was done",
                "Start each group at its own addresses again. Client shards status shows those in the shard map");
        }
        if (known.All(static connection => connection.Objection is not null || !connection.IsConnected)
            && known.Find(static connection => connection.Objection is not null)?.Objection is { } wrong)
            return NotLeader($"{wrong.Message}; nothing was done", wrong.Cure);
        if (connected == 0)
        {
            ClientResult result = UnknownNames(known) ?? NotLeader(
                $"no server could be reached within {time} s ({servers}); nothing was done",
                "Check that the replicas are running and that these are their client addresses, or name more of them");
            return result with { IsUnreachable = true };
        }

        if (search.SharedAddress is { } shared)
        {
            return NotLeader(
                $"the leader and another replica both announce the client address {shared}; nothing was done",
                "Start each replica without -port, or with a -port that other machines can reach, not loopback");
        }

        if (search.CanSend(long.MaxValue))
        {
            return NotLeader(
                $"the leader {search.LeaderAddress} did not accept the request within {time} s; nothing was done",
                "It may be starting, overloaded or slow (see Client doctor). Try again, or raise the timeout");
        }

        if (search is { IsLeaderKnown: true, Leader: { IsConnected: false } leader })
        {
            string relay = leader.Direct.Relayed?.Objection?.Message ?? "no connected replica relayed to it";
            return NotLeader(
                $"no leader was found within {time} s: {leader.Endpoint} is said to lead, but cannot be reached from "
                    + $"here ({relay}); nothing was done",
                "Check that it runs, and that its -port or -advertise is an address that the other replicas can reach");
        }

        return NotLeader(
            $"no leader was found within {time} s ({connected} of {known.Count} servers answer: {servers}); "
                + "nothing was done",
            "Start the missing replicas: a majority must run. If it does, an election is under way. Client status "
                + "shows each of them");
    }
}
