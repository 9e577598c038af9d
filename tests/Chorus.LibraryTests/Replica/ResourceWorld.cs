using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.Recovery;
using Google.Protobuf;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Replica;

/// <summary>Replicas in memory with small disks and memory quotas, on one thread and one manual clock.</summary>
internal sealed class ResourceWorld : IDisposable
{
    private readonly Configuration _members;
    private readonly ManualClock _clock = new();
    private ulong _lastId;

    /// <param name="quotas">The memory quota of each voter; 0: none.</param>
    public ResourceWorld(params long[] quotas)
        : this(_ => { }, quotas)
    {
    }

    /// <param name="prepare">Sets a node up before its first start.</param>
    /// <param name="quotas">The memory quota of each voter; 0: none.</param>
    public ResourceWorld(Action<Node> prepare, params long[] quotas)
    {
        Nodes = [.. quotas.Select((quota, i) => new Node(this, $"n{i}") { QuotaBytes = quota })];
        Nodes.ToList().ForEach(prepare);
        _members = new Configuration(Nodes.Select(node =>
            new Member(new NodeId(node.Name), 1, MemberKind.Voter, $"{node.Name}:1", $"{node.Name}:2")));
        foreach (string logger in Nodes[0].Loggers)
            _members = _members.With(new Member(new NodeId(logger), 1, MemberKind.Observer, $"{logger}:1", ""));
        foreach (Node node in Nodes)
            node.Start();
        Run(1_000);
    }

    public IReadOnlyList<Node> Nodes { get; }

    public ManualClock Clock => _clock;

    public long NowMicros => _clock.MonotonicMicros;

    public Node Leader => Nodes.Single(node => node is { IsUp: true, Replica.Node.Role: Role.Leader });

    public Node[] Followers => [.. Nodes.Where(node => node != Leader)];

    public static Request Set(string key, int bytes) => new() { Write = SessionWorld.Set(key, new string('v', bytes)) };

    public static Request Delete(string key) => new()
    {
        Write = new KvCommand { Operation = KvCommand.Types.Operation.Delete, Key = ByteString.CopyFromUtf8(key) }
            .ToByteString(),
    };

    /// <summary>Sends a request to the leader, and again while it is told to, as a client does.</summary>
    public Response Ask(Request request)
    {
        for (int attempt = 0; ; attempt++)
        {
            Response response = Leader.Ask(request);
            if (response.Code is not (Code.Overloaded or Code.NotLeader) || attempt == 100)
                return response;
            Run(50);
        }
    }

    public void Run(int milliseconds)
    {
        for (int i = 0; i < milliseconds; i++)
        {
            _clock.MonotonicMicros += 1_000;
            foreach (Node node in Nodes.Where(node => node.IsUp))
            {
                node.Replica.DoWork();
                node.Disk.Run();
                node.Reader.Run();
                node.AfterRound?.Invoke();
            }
        }
    }

    public void Dispose()
    {
        foreach (Node node in Nodes)
            node.Stop();
    }

    internal sealed class Node(ResourceWorld world, string name) : IPeerTransport, IClientTransport
    {
        private readonly Queue<(byte[] Header, byte[] Records)> _fromPeers = new();
        private readonly Queue<byte[]> _fromClients = new();
        private readonly ClientConnection _connection = new([1], delimited: false);

        public string Name => name;

        public long QuotaBytes { get; set; }

        public bool YieldsToFullDisk { get; set; } = true;

        public SnapshotOptions Snapshots { get; set; } = new();

        /// <summary>Makes the port for the messages of topics; null: it stores none.</summary>
        public Func<TopicPort>? Topics { get; set; }

        public LogOptions LogOptions { get; set; } = LogTestOptions.Small;

        /// <summary>The Loggers among the first members. No process stands behind them.</summary>
        public string[] Loggers { get; set; } = [];

        public ObserverReports? Reports { get; set; }

        /// <summary>The commands that it lacks, like a replica of an older release; null: none.</summary>
        public UnsupportedCommands? Unsupported { get; set; }

        public Action? AfterRound { get; set; }

        public bool IsUp { get; private set; }

        public MemoryStorage Storage { get; } = new();

        public SessionWorld.Steps Disk { get; } = new();

        /// <summary>Reads old log, and measures the free space.</summary>
        public SessionWorld.Steps Reader { get; } = new();

        public DiskMonitor Disks { get; } = new(() => world._clock.MonotonicMicros);

        public Heard Heard { get; } = new();

        /// <summary>Says at which command version the cluster begins.</summary>
        public Guid ClusterId { get; set; }

        public Dictionary<ulong, Response> Answers { get; } = [];

        public RecordLog Log { get; private set; } = null!;

        public Common.Replica.Replica Replica { get; private set; } = null!;

        public long DroppedTotal => 0;

        public void Start()
        {
            var port = new SnapshotPort { Store = SnapshotStore.Open(Storage, Guid.Empty), Executor = Disk };
            Log = RecordLog.Open(
                Storage, Disk, LogOptions, Guid.Empty, default, port.Store.Newest?.Header.Last);
            var machine = new KvStateMachine();
            StateRestoring.Run(machine, port.Store, Log);
            var options = new ReplicaOptions
            {
                Id = new NodeId(name),
                Incarnation = 1,
                ClusterId = ClusterId,
                PeerAddress = $"{name}:1",
                ClientAddress = $"{name}:2",
                Bootstrap = world._members,
                Seed = name[^1],
                MemoryQuotaBytes = QuotaBytes,
                Snapshots = Snapshots with { YieldsToFullDisk = YieldsToFullDisk },
            };
            var ports = new ReplicaPorts
            {
                Peers = this,
                Clients = this,
                Clock = world._clock,
                Snapshots = port,
                Reader = Reader,
                Disks = Disks,
                Reports = Reports,
            };
            (Replica, IsUp) = (new Common.Replica.Replica(options, Log, machine, ports, Topics?.Invoke(), Heard), true);
            Replica.Context.Survey.Unsupported ??= Unsupported;
        }

        public void Stop()
        {
            if (IsUp)
                Log.Dispose();
            IsUp = false;
            Disk.Jobs.Clear();
            Reader.Jobs.Clear();
            _fromPeers.Clear();
        }

        /// <summary>Other files take all the space that is left.</summary>
        public void FillDisk() => Storage.CapacityBytes -= Storage.FreeBytes;

        public ulong Send(Request request)
        {
            request = request.Clone();
            request.Id = ++world._lastId;
            _fromClients.Enqueue(new Requests { Requests_ = { request } }.ToByteArray());
            return request.Id;
        }

        public Response Ask(Request request)
        {
            ulong id = Send(request);
            for (int i = 0; i < 5_000 && !Answers.ContainsKey(id); i++)
                world.Run(1);
            return Answers.GetValueOrDefault(id) ?? new Response { Code = Code.OutcomeUnknown };
        }

        public Status Status() =>
            Common.Protocol.Status.Parser.ParseFrom(Ask(new Request { Status = new StatusRequest() }).Payload);

        public bool TryReceive(out PeerFrame frame)
        {
            bool any = _fromPeers.TryDequeue(out var next);
            frame = any ? new PeerFrame(next.Header, next.Records) : default;
            return any;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
        {
            if (world.Nodes.Single(node => address == $"{node.Name}:1") is { IsUp: true } peer)
                peer._fromPeers.Enqueue((header.ToArray(), records.ToArray()));
        }

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }

        public bool TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
        {
            connection = _connection;
            bool any = _fromClients.TryDequeue(out byte[]? next);
            frame = next;
            return any;
        }

        public void Send(ClientConnection connection, ReadOnlySpan<byte> frame)
        {
            foreach (Response response in Responses.Parser.ParseFrom(frame).Responses_)
                Answers.Add(response.Id, response);
        }
    }
}
