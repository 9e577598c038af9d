using System.Diagnostics;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Asks a cluster to take a node in, until it does, refuses for good, or nobody has answered for too long.
/// </summary>
/// <param name="context">Outlives the client.</param>
/// <param name="logger">Hears why it takes so long.</param>
internal sealed class JoinClient(ZmqContext context, ILogger logger)
{
    /// <summary>How long a node goes without any answer before it gives up.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private const int AnswerTimeoutMs = 2_000;
    private const int ConfirmTimeoutMs = 1_000;
    private const int PauseMs = 100;
    private const int LookMs = 10;

    // A member that is starting accepts connections at once, but answers only after some twenty flushes.
    private const int ConnectedPatienceFactor = 4;

    // Servers notice within two seconds that a key is trusted.
    private static readonly TimeSpan KeyPatience = TimeSpan.FromSeconds(4);

    private ChorusException? _refusal;
    private bool _isConnected;

    /// <summary>Told what the join waits for, whenever that changes.</summary>
    public Action<string>? Waits { get; init; }

    /// <summary>Whether <see cref="Confirm"/> was refused because the node has the data of another cluster.</summary>
    public bool HasMetOtherCluster { get; private set; }

    /// <summary>Joins.</summary>
    /// <param name="target">Join socket of any member.</param>
    /// <param name="request">The node as it wants to be named.</param>
    /// <param name="stop">Ends the attempt.</param>
    /// <param name="patience">How long to try; <see cref="Patience"/> when null.</param>
    /// <returns>The cluster's welcome; null when stopped.</returns>
    /// <exception cref="ChorusException">The cluster refuses, or nobody answers.</exception>
    public JoinReply? Join(
        Endpoint target, JoinRequest request, CancellationToken stop, TimeSpan? patience = null)
    {
        byte[] bytes = request.ToByteArray();
        long start = Stopwatch.GetTimestamp();
        string lastObstacle = "no member answers there";
        string said = "";
        while (!stop.IsCancellationRequested)
        {
            JoinReply? reply = Ask(target, bytes, AnswerTimeoutMs, out string trouble);
            if (reply is { Code: Code.Ok })
                return reply;
            ThrowIfRefused(target, reply);
            // A member that answers is alive, and may only be slow.
            if (reply is not null)
                start = Stopwatch.GetTimestamp();
            lastObstacle = reply?.Message ?? (trouble.Length > 0 ? trouble : lastObstacle);
            if (_refusal is not null && Stopwatch.GetElapsedTime(start) > KeyPatience)
                throw _refusal;
            if (said != lastObstacle)
            {
                logger.JoinWaits(target.ToString(), said = lastObstacle);
                Waits?.Invoke(lastObstacle);
            }
            double limitSeconds = (patience ?? Patience).TotalSeconds * (_isConnected ? ConnectedPatienceFactor : 1);
            if (Stopwatch.GetElapsedTime(start).TotalSeconds > limitSeconds)
            {
                throw new ChorusException(
                    ExitCodes.Unreachable, "join_unreachable",
                        $"joining through {target} failed for {limitSeconds:0} s: {lastObstacle}",
                    "Start a member with -hjoin at that address first, or correct -join");
            }
            stop.WaitHandle.WaitOne(PauseMs);
        }
        return null;
    }

    /// <summary>
    /// Shows a node that has data already to the cluster that it is told to join, once: a cluster that has removed it
    /// takes it in again, and one that knows it under another address notes the new one. No answer is no obstacle: the
    /// cluster may be down as a whole, and this node be what it waits for.
    /// </summary>
    /// <remarks>
    /// Another cluster refuses it. That may be a member which has lost its volume and founded an empty cluster, so the
    /// node goes on with the other voters of its own. Only a single voter stops, and so does its Logger. Any other
    /// Logger stops later, if it hears none of those voters.
    /// </remarks>
    /// <param name="target">Join socket of any member.</param>
    /// <param name="request">The node as it wants to be named.</param>
    /// <param name="members">Its cluster as it last knew it; empty if that is lost.</param>
    /// <exception cref="ChorusException">The cluster refuses.</exception>
    /// <returns>The cluster's welcome; null when there was none.</returns>
    public JoinReply? Confirm(Endpoint target, JoinRequest request, IReadOnlyList<Raft.Member> members)
    {
        JoinReply? reply = Ask(target, request.ToByteArray(), ConfirmTimeoutMs, out string trouble);
        if (reply is not null && ReleasedTexts.SaysOtherCluster(reply))
        {
            Raft.Member[] voters = [.. members.Where(member => member.Kind == Raft.MemberKind.Voter)];
            bool isLogger = request.Member.Kind == Member.Types.Kind.Observer;
            if (voters is [{ } only] && (isLogger || only.Id.Value == request.Member.Id))
                ThrowIfRefused(target, reply);
            logger.JoinReachesOtherCluster(target.ToString(), reply.Cure);
            HasMetOtherCluster = true;
            return null;
        }
        bool isNonVoter = request.ProtocolVersion == JoinRequestHandler.NonVoterVersion;
        ThrowIfRefused(target, reply);
        if (isNonVoter && reply?.Members.Any(member => member.Id == request.Member.Id && !member.Held) == true)
            logger.NonVoterVotes(request.Member.Id);
        if (reply is { Code: Code.Ok })
            return reply;
        logger.JoinUnconfirmed(
            target.ToString(), reply?.Message ?? (trouble.Length > 0 ? trouble : "no member answers there"));
        return null;
    }

    /// <summary>Stops a node that is refused for good.</summary>
    /// <exception cref="ChorusException">It is.</exception>
    public static void ThrowIfRefused(Endpoint target, JoinReply? reply)
    {
        if (reply is { Code: Code.BadRequest or Code.Internal })
            throw ChorusException.Failed(
                "join_refused", $"the cluster at {target} refuses this node: {reply.Message}", reply.Cure);
    }

    private JoinReply? Ask(Endpoint target, byte[] request, int timeoutMs, out string trouble)
    {
        using var attempt = new JoinAttempt(context, target, request, timeoutMs);
        var poller = new Poller();
        poller.Add(attempt.Socket);
        while (true)
        {
            attempt.Look();
            trouble = attempt.Trouble;
            _isConnected = attempt.IsSent;
            _refusal = attempt.KeyError ?? attempt.Refusal;
            if (attempt.IsOver)
                return attempt.Reply;
            poller.Wait(LookMs);
        }
    }
}
