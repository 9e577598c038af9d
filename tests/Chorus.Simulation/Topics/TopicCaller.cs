using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// The connection of a program that uses topics. It sends each request once, and uses no session: a repeated command
/// reaches the log, and the rules of topics alone must keep it from taking effect twice.
/// </summary>
internal sealed class TopicCaller : IEndpoint
{
    private const long TimeoutMicros = 300_000;

    private readonly Cluster _cluster;
    private readonly string _address;
    private readonly Dictionary<ulong, Action<Response?>> _waiting = [];
    private string _leader;
    private ulong _requests;

    /// <param name="cluster">The servers. The program shares the machine of one of its clients.</param>
    /// <param name="name">Names the program.</param>
    public TopicCaller(Cluster cluster, string name)
    {
        (_cluster, Name, Random) = (cluster, name, cluster.Context.Random.Fork());
        _address = $"{Random.Pick(cluster.Clients).Name}:{name}";
        _leader = AnyServer();
        cluster.Context.Network.Open(_address, this);
    }

    public string Name { get; }

    public SeededRandom Random { get; }

    /// <summary>Whether the program expects a refusal that others must never get.</summary>
    public Predicate<Response> Expects { get; init; } = _ => false;

    public TopicLedger Ledger => _cluster.Context.Topics!;

    /// <summary>Whether programs begin new work.</summary>
    public bool IsRunning => _cluster.Context.Plan.Workload.IsRunning;

    public long NowMicros => _cluster.Context.Events.Now;

    /// <summary>
    /// Whether fetches may wait. After the faults they must not, if they could use up all requests of a replica: real
    /// limits leave room for writes.
    /// </summary>
    public bool MayWait => IsRunning || _cluster.Context.Plan.OutstandingRequestsMax > TopicLimits.PartitionsMax;

    /// <summary>The client address of some node.</summary>
    public string AnyServer() =>
        _cluster.Nodes.Where(node => !node.IsRetired).ToArray() is { Length: > 0 } nodes
            ? Random.Pick<SimulatedNode>(nodes).ClientAddress
            : _leader;

    /// <summary>Does something after a random pause.</summary>
    public void After(double meanMicros, Action action) =>
        _cluster.Context.Events.After(1 + Random.Exponential(meanMicros), action);

    /// <summary>Does something after a fixed time.</summary>
    public void Later(long micros, Action action) => _cluster.Context.Events.After(micros, action);

    /// <summary>Sends a command or a query to the leader, with a result as from the real client.</summary>
    public void Request(byte[] body, bool isWrite, Action<ClientResult> done)
    {
        ByteString bytes = ByteString.CopyFrom(body);
        Code silence = isWrite ? Code.OutcomeUnknown : Code.NotLeader;
        SendToLeader(
            isWrite ? new Request { Write = bytes } : new Request { Read = bytes },
            response => done(new(response?.Code ?? silence, response?.Payload.Memory ?? default, 0, "", "")));
    }

    /// <summary>Sends a command.</summary>
    /// <param name="command">The command.</param>
    /// <param name="done">Gets its reply, which has no results if a key's condition failed; null: none came.</param>
    public void Write(byte[] command, Action<TopicReply?> done) => SendToLeader(
        new Request { Write = ByteString.CopyFrom(command) },
        response => done(response is null ? null : TopicReply.Parser.ParseFrom(response.Payload)));

    /// <summary>Fetches a page, and checks it.</summary>
    /// <param name="server">The replica.</param>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="fetch">Not changed afterwards.</param>
    /// <param name="done">Gets the page; null: none came.</param>
    public void Fetch(string server, string topic, TopicFetch fetch, Action<TopicPage?> done)
    {
        long sentMicros = NowMicros;
        Send(server, new Request { Read = ByteString.CopyFrom(TopicCommand.Fetch(topic, fetch)) }, response =>
        {
            TopicPage? page = response is { Code: Code.Ok } ? TopicPage.Parser.ParseFrom(response.Payload) : null;
            if (page is not null)
                Ledger.CheckPage(server, fetch, page);
            if (page is { Compacted: true })
                Ledger.Compaction.CheckAge(server, fetch, page, sentMicros);
            done(page);
        });
    }

    /// <summary>Sends a query to one replica, with a result as from the real client.</summary>
    public void Read(string server, byte[] query, long waitMicros, Action<ClientResult> done) => Send(
        server, new Request { Read = ByteString.CopyFrom(query) },
        response => done(new(response?.Code ?? Code.NotLeader, response?.Payload.Memory ?? default, 0, "", "")),
        waitMicros);

    /// <summary>Describes a topic as a front door does: at any replica, in that replica's mode of reading.</summary>
    /// <param name="topic">Its name.</param>
    /// <param name="done">Gets the response; null: none came.</param>
    public void Describe(string topic, Action<TopicList?> done) => Send(
        AnyServer(), new Request { Read = ByteString.CopyFrom(TopicCommand.Query(topic, new TopicQuery())) },
        response => done(response is { Code: Code.Ok } ? TopicList.Parser.ParseFrom(response.Payload) : null));

    public void Arrive(string sender, byte[] first, byte[] second)
    {
        foreach (Response response in Responses.Parser.ParseFrom(first).Responses_)
        {
            // A small size needs the new rules of retention, which are not adopted while a member is silent.
            bool awaitsMember = response.Code == Code.Refused
                && response.Message.Contains("does not answer", StringComparison.Ordinal);
            bool awaitsSwitch = response.Code == Code.Refused
                && response.Message.Contains("not switched on", StringComparison.Ordinal);
            _cluster.Context.Invariants.Situations.NoteIf(awaitsSwitch, Situation.RefusedBeforeSwitch);
            if (!awaitsMember && !awaitsSwitch && response.Code is not (Code.Ok or Code.ConditionFailed
                or Code.NotLeader or Code.Overloaded or Code.DiskFull or Code.OutcomeUnknown or Code.Internal)
                && !response.Payload.Span.SequenceEqual(RefusalReason.ClockLag) && !Expects(response))
                throw new Violation("clients understood", $"{Name}: {response.Code} {response.Message}");
            End(response.Id, response);
        }
    }

    // The response is null unless it is one of the state machine.
    private void SendToLeader(Request request, Action<Response?> done)
    {
        string server = _leader;
        Send(server, request, response =>
        {
            if (response is { Code: Code.Ok or Code.ConditionFailed })
            {
                done(response);
                return;
            }
            if (_leader == server)
                _leader = response is { Leader.Length: > 0 } ? response.Leader : AnyServer();
            After(30_000, () => done(null));
        });
    }

    private void Send(string server, Request request, Action<Response?> done, long waitMicros = 0)
    {
        ulong id = request.Id = ++_requests;
        _waiting.Add(id, done);
        _cluster.Context.Network.SendForClient(
            SimulatedNetwork.MachineOf(_address), _address, server,
            new Requests { Requests_ = { request } }.ToByteArray());
        _cluster.Context.Events.After(waitMicros + TimeoutMicros, () => End(id, null));
    }

    private void End(ulong id, Response? response)
    {
        if (_waiting.Remove(id, out Action<Response?>? done))
            done(response);
    }
}
