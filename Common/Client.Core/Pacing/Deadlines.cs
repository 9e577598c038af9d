using Chorus.Common.Messaging;

namespace Chorus.Common.Client;

/// <summary>
/// Puts off the deadline of an operation that is slow but makes progress, so that a timeout ends only silence. Used by
/// the client's thread only.
/// </summary>
internal sealed class Deadlines(Connections connections, LeaderSearch search)
{
    /// <summary>A caller that sets a timeout below the default wants a result in time, so that one is strict.</summary>
    public static readonly TimeSpan StrictBelow = TimeSpan.FromSeconds(5);

    /// <summary>Raises <see cref="Operation.ExtendedMs"/> by what is known now, and returns it.</summary>
    public long Extend(Operation operation)
    {
        if (operation.SilenceMs == 0 || operation.DeadlineMs == long.MaxValue)
            return operation.DeadlineMs;
        if (RouteOf(operation) is { } route)
        {
            ExtendOn(route, operation);
            ExtendForOpening(route.Direct, operation);
        }
        else if (operation.Target is null)
        {
            foreach (Connection connection in connections.All)
                ExtendForOpening(connection, operation);
        }
        return operation.ExtendedMs;
    }

    private static void ExtendOn(Connection route, Operation operation)
    {
        // Its response is lost, or the server holds it back. The traffic of others must not keep it waiting for ever.
        if (operation.IsOvertaken)
            return;
        LinkProgress link = (route.Via ?? route).Progress;
        long progressMs = Math.Max(link.OpenedAtMs, operation.AdmittedAtMs);
        bool isRefused = operation.Refusals > 0;
        if (!isRefused && (operation.State == OperationState.Sent || operation.AwaitsWindow))
            progressMs = Math.Max(progressMs, link.MovedAtMs);
        if (!isRefused && operation.AwaitsWindow)
            progressMs = Math.Max(progressMs, route.WindowOf(operation)!.DeliveredAtMs);
        Raise(operation, Math.Max(operation.DeadlineMs, progressMs + operation.SilenceMs) + link.ResponseMs);
        operation.IsOvertaken = operation.State == OperationState.Sent
            && link.AnsweredUpToMs > operation.SentAtMs + operation.SilenceMs;
    }

    // Also while a relay stands in: a server that takes long to connect to is far from the relay, too.
    private static void ExtendForOpening(Connection direct, Operation operation)
    {
        LinkProgress link = direct.Progress;
        if (link.IsUntried && !direct.WasRefused)
            Raise(operation, link.CreatedAtMs + ZmqSocket.ConnectTimeoutMs);
        Raise(operation, link.OpenedAtMs + operation.SilenceMs + link.ResponseMs);
    }

    private static void Raise(Operation operation, long deadlineMs) =>
        operation.ExtendedMs = Math.Max(operation.ExtendedMs, deadlineMs);

    private Connection? RouteOf(Operation operation)
    {
        if (operation.Connection is { } sentOn)
            return sentOn;
        if (operation.Target is not { } target)
            return search.Leader;
        Connection? direct = connections.All.Find(connection => connection.Endpoint == target);
        return direct is { IsConnected: false, Relayed.IsConnected: true } ? direct.Relayed : direct;
    }
}
