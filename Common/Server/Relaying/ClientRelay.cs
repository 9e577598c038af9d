using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Storage;

namespace Chorus.Common.Relaying;

/// <summary>
/// Passes requests on to a replica that their client cannot reach, and the responses back. It sits between the client
/// socket and the replica, on the loop's thread, and never repeats a request: sessions work from end to end.
/// </summary>
/// <remarks>
/// The target sees this node's CURVE key, so every request is checked against its caller's rights here.
/// </remarks>
internal sealed class ClientRelay(
    IClientTransport clients, RequestGuard guard, ZmqContext context, Poller poller, IClock clock,
    ReplicaOptions options)
    : IClientTransport, IDisposable
{
    private const int RequestsMax = 65_536;
    private const int FramesPerRound = 256;
    private const int RequestBytesMax = ChorusClient.RequestSizeBytesMax;

    private readonly long _bytesMax = MemoryBudget.Share(32, 64 << 20);
    private readonly Dictionary<Endpoint, RelayLink> _links = [];
    private readonly RelayReplies _replies = new(clients);
    private long _relayedTotal;
    private int _framesInRound;
    private int _requestsInRound;

    /// <summary>Set as soon as the replica exists, before its first round.</summary>
    public RelayRoutes Routes { private get; set; } = null!;

    /// <summary>Requests that were passed on, as a counter of the status.</summary>
    public KeyValuePair<string, long> Counter => new("chorus_requests_relayed_total", _relayedTotal);

    /// <inheritdoc/>
    public long DroppedTotal => clients.DroppedTotal;

    /// <inheritdoc/>
    public bool TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
    {
        while (_framesInRound < FramesPerRound && _requestsInRound < options.RequestsPerRound
            && clients.TryReceive(out connection, out frame))
        {
            if (!RelayFormat.TryUnwrap(frame, out ReadOnlySpan<byte> named, out ReadOnlySpan<byte> requests))
                return true;
            frame = requests;
            string address = Encoding.UTF8.GetString(named[..Math.Min(named.Length, RelayFormat.OverheadBytesMax)]);
            if (!TryRelay(connection, address.Length > 0 ? address : Routes.OtherLeader, frame))
                return true;
            _framesInRound++;
        }
        connection = null!;
        frame = default;
        return false;
    }

    /// <inheritdoc/>
    public void Send(ClientConnection connection, ReadOnlySpan<byte> frame) => clients.Send(connection, frame);

    /// <summary>Sends and receives for all callers. Once a round, after the replica's work.</summary>
    public void Work()
    {
        _framesInRound = _requestsInRound = 0;
        foreach ((Endpoint target, RelayLink link) in _links)
        {
            link.Work(NowMs);
            if (link.EndReason is null)
                continue;
            _links.Remove(target);
            link.Dispose();
        }
        _replies.Flush();
    }

    public void Dispose()
    {
        foreach (RelayLink link in _links.Values)
            link.Dispose();
        _links.Clear();
        _replies.Flush();
    }

    private long NowMs => clock.MonotonicMicros / 1_000;

    /// <returns>False if this replica answers the frame itself: it is the target, or knows no leader.</returns>
    private bool TryRelay(ClientConnection connection, string address, ReadOnlySpan<byte> frame)
    {
        bool isAddress = Endpoint.TryParse(address, out Endpoint target, out _);
        if (address.Length == 0 || (isAddress && Routes.IsOwn(target)))
            return false;
        if (!IsWellFormed(frame))
        {
            _replies.Fail(RelayReplies.Take(connection, 0), Code.BadRequest,
                $"a relay takes a Requests message with 1 to {options.RequestsPerFrameMax} requests; no part of the "
                    + "frame was applied", "See docs/wire-protocol.md");
            return true;
        }
        string failure = "it is not the client address of a member";
        RelayLink? link = isAddress && Routes.ClusterAt(target) is { } cluster
            ? Connect(target, cluster, ref failure)
            : null;
        (int count, long bytes) = (_links.Values.Sum(one => one.Count), _links.Values.Sum(one => one.Bytes));
        var reader = new WireReader(frame);
        while (reader.Read())
        {
            _requestsInRound++;
            ReadOnlySpan<byte> request = reader.Bytes;
            ReadOnlySpan<byte> relayed = guard.ToRelay(connection.Caller, request);
            RelayCaller caller = RelayReplies.Take(connection, RelayFormat.IdOf(request));
            if ((guard.CheckRelayed(connection, request) ?? RefuseWatch(request)) is { } denial)
            {
                _replies.Fail(caller, Code.BadRequest, denial.Message, denial.Cure, RefusalReason.Denied);
            }
            else if (relayed.IsEmpty && !request.IsEmpty)
            {
                _replies.Fail(caller, Code.BadRequest, "the command is malformed", "See docs/wire-protocol.md");
            }
            else if (link is null)
            {
                _replies.Fail(caller, Code.NotLeader, $"{options.Id} cannot relay to {address}: {failure}",
                    "Ask for the status to learn the members", RelayFormat.NotSent);
            }
            else if (options.SessionProofs?.Check(connection.Caller, link.Cluster, request) is { } unproven)
            {
                _replies.Fail(caller, unproven.Code, unproven.Message, unproven.Cure);
            }
            else if (relayed.Length > RequestBytesMax)
            {
                _replies.Fail(caller, Code.TooLarge, $"a relayed request has at most {RequestBytesMax} bytes",
                    "Split the value");
            }
            else if ((count >= RequestsMax || bytes >= _bytesMax) && HasItsShare(link))
            {
                _replies.Fail(caller, Code.Overloaded, "too many relayed requests are waiting", Responder.TryLater);
            }
            else
            {
                link.Add(caller, relayed, NowMs);
                (count, bytes) = (count + 1, bytes + relayed.Length);
                _relayedTotal++;
            }
        }
        return true;
    }

    // A link below its share stays open, so that requests for a silent target cannot shut out those for others.
    private bool HasItsShare(RelayLink link) =>
        link.Count >= RequestsMax / _links.Count || link.Bytes >= _bytesMax / _links.Count;

    // The target must never see a request differently than the check of rights here has.
    private bool IsWellFormed(ReadOnlySpan<byte> frame)
    {
        int count = 0;
        var requests = new WireReader(frame);
        while (requests.Read())
        {
            var request = new WireReader(requests.Bytes);
            while (request.Read())
            {
            }
            if (requests.Field != Requests.Requests_FieldNumber || !requests.IsDelimited || request.IsMalformed
                || ++count > options.RequestsPerFrameMax)
                return false;
        }
        return count > 0 && !requests.IsMalformed;
    }

    private static Denial? RefuseWatch(ReadOnlySpan<byte> request)
    {
        for (var fields = new WireReader(request); fields.Read();)
        {
            if (fields.Field == Request.WatchFieldNumber)
                return new Denial("a watch is not relayed", "Send it without a relay: every replica serves watches");
        }
        return null;
    }

    private RelayLink? Connect(Endpoint target, Guid cluster, ref string failure)
    {
        try
        {
            return _links.GetValueOrDefault(target)
                ?? (_links[target] = new RelayLink(context, poller, target, cluster, _replies, NowMs)
                {
                    Proofs = options.SessionProofs,
                });
        }
        catch (ZmqException refused)
        {
            failure = refused.Message;
            return null;
        }
    }
}
