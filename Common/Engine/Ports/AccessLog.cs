using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>Logs administrative actions and refusals with the caller's name and address. Thread-safe.</summary>
internal sealed partial class AccessLog(ILogger logger, IClock clock)
{
    private const long PauseMicros = 60_000_000;
    private const int CausesMax = 1_024;
    private const int ActionCharsMax = 1_000;

    private readonly Dictionary<string, (long Times, long SilentUntilMicros)> _causes = [];
    private readonly Lock _lock = new();
    private long _sweepAtMicros;

    /// <summary>Logs an administrative action before it is done.</summary>
    /// <param name="caller">As <see cref="Protocol.Principal.Description"/>; null: it is not authenticated.</param>
    /// <param name="address">Its <c>host:port</c>; null: unknown.</param>
    /// <param name="action">What it requests, in one line.</param>
    public void Administers(string? caller, string? address, string action) => LogAction(
        logger, NameOf(caller), address ?? "an unknown address",
        action.Length > ActionCharsMax ? action[..ActionCharsMax] + "..." : action);

    /// <summary>Logs a join that the cluster has accepted.</summary>
    /// <param name="caller">As <see cref="Protocol.Principal.Description"/>; null: it is not authenticated.</param>
    /// <param name="address">Its <c>host:port</c>; null: unknown.</param>
    /// <param name="member">The node that has joined.</param>
    public void Joined(string? caller, string? address, Protocol.Member member) => LogJoin(
        logger, NameOf(caller), address ?? "an unknown address",
        member.Kind == Protocol.Member.Types.Kind.Observer ? "logger" : "replica", member.Id, member.PeerAddress);

    /// <summary>
    /// Logs a refusal: at once, and then once a minute for the same caller, host and operation, with a count.
    /// </summary>
    /// <param name="caller">As <see cref="Protocol.Principal.Description"/>; null: it is not authenticated.</param>
    /// <param name="address">Its <c>host:port</c>; null: unknown.</param>
    /// <param name="operation">The kind of request. Never text of the caller, which may hold a key or a token.</param>
    /// <param name="reason">Why it was refused.</param>
    public void Refused(string? caller, string? address, string operation, string reason)
    {
        string host = address is null ? "" : address[..Math.Max(0, address.LastIndexOf(':'))];
        if (Count($"{caller} {host} {operation} {reason}") is var times and > 0)
        {
            LogRefusal(
                logger, operation, NameOf(caller), address ?? "an unknown address",
                times == 1 ? reason : $"{reason} ({times} times since it was last logged)");
        }
    }

    /// <summary>Logs a problem that concerns no single caller: at once, and then once a minute.</summary>
    public void Warn(string problem)
    {
        if (Count(problem) is var times and > 0)
            LogProblem(logger, times == 1 ? problem : $"{problem} ({times} times since it was last logged)");
    }

    private static string NameOf(string? caller) => caller ?? "an anonymous caller";

    // 0 during the pause. While the table is full, all further causes count as one.
    private long Count(string cause)
    {
        long now = clock.MonotonicMicros;
        lock (_lock)
        {
            if (_causes.Count >= CausesMax && now >= _sweepAtMicros)
            {
                _sweepAtMicros = now + PauseMicros;
                foreach (string old in _causes.Keys.Where(key => _causes[key].SilentUntilMicros <= now).ToArray())
                    _causes.Remove(old);
            }
            if (_causes.Count >= CausesMax && !_causes.ContainsKey(cause))
                cause = "";
            (long times, long silentUntil) = _causes.GetValueOrDefault(cause, (0, long.MinValue));
            bool isDue = now >= silentUntil;
            _causes[cause] = isDue ? (0, now + PauseMicros) : (times + 1, silentUntil);
            return isDue ? times + 1 : 0;
        }
    }

    [LoggerMessage(4000, LogLevel.Information, "administration by {Caller} from {Address}: {Action}")]
    private static partial void LogAction(ILogger logger, string caller, string address, string action);

    [LoggerMessage(4300, LogLevel.Information, "join by {Caller} from {Address}: the {Kind} {Member} at {PeerAddress}")]
    private static partial void LogJoin(
        ILogger logger, string caller, string address, string kind, string member, string peerAddress);

    [LoggerMessage(4301, LogLevel.Warning, "{Problem}")]
    private static partial void LogProblem(ILogger logger, string problem);

    [LoggerMessage(4001, LogLevel.Warning, "refused {Operation} by {Caller} from {Address}: {Reason}")]
    private static partial void LogRefusal(
        ILogger logger, string operation, string caller, string address, string reason);
}
