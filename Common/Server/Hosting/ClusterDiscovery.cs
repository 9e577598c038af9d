using System.Security.Cryptography;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Hosting;

/// <summary>
/// Brings a node without a cluster into the one that is there, or begins one with the other founders: the same command
/// line serves the first start, a lost disk, and a node more.
/// </summary>
/// <param name="options">What the node runs with.</param>
/// <param name="context">Outlives the entrance.</param>
/// <param name="sockets">The node's own, on which nobody else listens yet.</param>
/// <param name="clock">Time.</param>
/// <param name="logger">Hears what it waits for.</param>
internal sealed class ClusterDiscovery(
    ReplicaHostOptions options, ZmqContext context, ReplicaSockets sockets, IClock clock, ILogger logger)
{
    private const int AnswerTimeoutMs = 2_000;
    private const int PauseMs = 200;
    private const int LookMs = 5;
    private const int QuestionsPerRound = 16;

    // Servers notice within two seconds that a key is trusted; an attempt takes as long.
    private const int RefusalsMax = 2;

    private const long RoundTripMicrosMax = 2_000_000;
    private const long ReconnectMicros = 1_000_000;

    private JoinAttempt? _attempt;
    private long _askAtMs;
    private int _refusals;

    /// <summary>If set, the node has lost its data: it only joins, and ends with this error if it cannot.</summary>
    public ChorusException? MissingData { get; init; }

    /// <summary>Looks for a cluster, until it has found or begun one.</summary>
    /// <param name="self">The node, as it would join.</param>
    /// <param name="request">Its join request.</param>
    /// <param name="stop">Ends the search.</param>
    /// <returns>Null when stopped.</returns>
    /// <exception cref="ChorusException">A cluster refuses the node, or it lacks its data.</exception>
    public FoundingResult? Enter(Member self, JoinRequest request, CancellationToken stop)
    {
        long giveUpMicros = clock.MonotonicMicros + (long)options.FoundedPatience.TotalMicroseconds;
        var founding = new Bootstrap(
            new FoundingOptions
            {
                Request = request,
                Founders = FirstMembers.Founders(options, self),
                OnlyJoins = MissingData is not null,
                Question = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))),
                QuietMicros = QuietMicros(options),
                WaitsForLeader = options.Peers.Count > 0,
            },
            sockets.Peers, clock, logger);
        founding.MayBegin = options.JoinEndpoint is null;
        try
        {
            while (!stop.IsCancellationRequested)
            {
                founding.HasConnections = sockets.Peers.IncomingConnections > 0;
                founding.DoWork();
                if (founding.Result is { Outcome: FoundingOutcome.Refused } refused)
                    throw ChorusException.Failed("join_refused", refused.Message, refused.Cure);
                if (founding.Result is { } result)
                    return result;
                if (options.JoinEndpoint is { } target && AskAt(target, request, founding) is { } joined)
                    return joined;
                // Only a new start finds a volume that was mounted in the meantime.
                if (MissingData is not null && clock.MonotonicMicros >= giveUpMicros)
                    throw MissingData;
                AnswerOthers(founding);
                stop.WaitHandle.WaitOne(LookMs);
            }
            return null;
        }
        finally
        {
            _attempt?.Dispose();
        }
    }

    /// <summary>
    /// How long a single founder listens for a cluster that it may belong to.
    /// </summary>
    internal static long QuietMicros(ReplicaHostOptions options)
    {
        if (options.QuietTime == TimeSpan.Zero)
            return 0;
        // If it was their leader, the others are silent for up to two election timeouts.
        long electionMicros = (20_000L * options.Raft.ElectionTimeoutTicks) + 400_000;
        // A member that called just before the port opened needs a round trip to learn that it was refused, and another
        // one to connect. Only members on this machine can use a loopback address.
        long connectMicros = options.AdvertisedPeerEndpoint.IsLoopback ? 0 : (2 * RoundTripMicrosMax) + ReconnectMicros;
        return Math.Max((long)options.QuietTime.TotalMicroseconds, Math.Max(electionMicros, connectMicros));
    }

    // No cluster begins while somebody who may know one is being asked.
    private FoundingResult? AskAt(HostEndpoint target, JoinRequest request, Bootstrap founding)
    {
        if (_attempt is null && Environment.TickCount64 < _askAtMs)
            return null;
        var endpoint = new Endpoint(target.Host, target.Port);
        _attempt ??= new JoinAttempt(context, endpoint, request.ToByteArray(), AnswerTimeoutMs);
        _attempt.Look();
        founding.MayBegin = _attempt.IsOver;
        if (!_attempt.IsOver)
            return null;
        JoinReply? reply = _attempt.Reply;
        if (_attempt.Refusal is { } refusal && ++_refusals == RefusalsMax)
            throw refusal;
        _attempt.Dispose();
        (_attempt, _askAtMs) = (null, Environment.TickCount64 + PauseMs);
        JoinClient.ThrowIfRefused(endpoint, reply);
        return reply is not { Code: Code.Ok }
            ? null
            : new FoundingResult(FoundingOutcome.Joined, new Guid(reply.ClusterId.Span))
            {
                Welcome = reply,
                From = target.ToString(),
            };
    }

    // Who wants to join here learns what is missing, and asks again.
    private void AnswerOthers(Bootstrap founding)
    {
        for (int i = 0; i < QuestionsPerRound && sockets.Joins is { } joins; i++)
        {
            if (!joins.TryReceive(out ClientConnection connection, out _))
                return;
            joins.Send(connection, new JoinReply
            {
                Code = Code.NotLeader,
                Message = $"{options.Id} has no cluster yet: {founding.Obstacle}",
                Cure = "Start the other nodes listed with -peer",
            }.ToByteArray());
        }
    }
}
