using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging.Abstractions;
using Member = Chorus.Raft.Member;

namespace Chorus.Bench.Cost;

/// <summary>Three production replicas that take turns on one thread. Their network only copies.</summary>
internal sealed class LocalCluster : IClock, IClientTransport
{
    private const int RoundMicros = 100;
    private const int StartMicros = 1_500_000;

    private readonly Dictionary<string, PeerPort> _ports = [];
    private readonly Replica[] _replicas;
    private readonly Queue<(ClientConnection Connection, byte[] Frame)> _requests = new();
    private readonly ArrayBufferWriter<byte> _responses = new(8 << 20);
    private bool _isLeadersTurn;

    /// <summary>Starts them, and gives them time to elect a leader and to learn each other's versions.</summary>
    public LocalCluster(string folder)
    {
        var members = new Configuration(Enumerable.Range(0, 3).Select(
            number => new Member(new NodeId($"n{number}"), 0, MemberKind.Voter, $"n{number}:1", $"n{number}:2")));
        _replicas = [.. Enumerable.Range(0, 3).Select(number => Start(number, members, $"{folder}/n{number}"))];
        for (; MonotonicMicros < StartMicros; MonotonicMicros += 50 * RoundMicros)
            Serve([], []);
    }

    public long MonotonicMicros { get; private set; } = 1;

    public long UnixMicros => 1_800_000_000_000_000 + MonotonicMicros;

    public long DroppedTotal => 0;

    /// <summary>Sends a frame from each connection to the leader, and runs until no replica has work left.</summary>
    public void Serve(ClientConnection[] connections, byte[][] frames)
    {
        for (int i = 0; i < frames.Length; i++)
            _requests.Enqueue((connections[i], frames[i]));
        while (RunRound())
        {
        }
    }

    /// <summary>The responses since the last call.</summary>
    public IList<Response> TakeResponses()
    {
        var all = Responses.Parser.ParseFrom(_responses.WrittenSpan);
        _responses.ResetWrittenCount();
        return all.Responses_;
    }

    bool IClientTransport.TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
    {
        (ClientConnection Connection, byte[] Frame) next = default;
        bool isThere = _isLeadersTurn && _requests.TryDequeue(out next);
        connection = next.Connection!;
        frame = next.Frame;
        return isThere;
    }

    void IClientTransport.Send(ClientConnection connection, ReadOnlySpan<byte> frame) => _responses.Write(frame);

    private bool RunRound()
    {
        MonotonicMicros += RoundMicros;
        bool worked = false;
        foreach (Replica replica in _replicas)
        {
            _isLeadersTurn = replica.Node.Role == Role.Leader;
            worked |= replica.DoWork();
        }
        return worked;
    }

    private Replica Start(int number, Configuration members, string folder)
    {
        var options = new ReplicaOptions
        {
            Id = new NodeId($"n{number}"),
            Incarnation = (ulong)number + 1,
            ClusterId = new Guid("c057c057-0000-4000-8000-000000000001"),
            PeerAddress = $"n{number}:1",
            ClientAddress = $"n{number}:2",
            Bootstrap = members,
            Seed = (ulong)number + 1,
        };
        var disk = new InlineDiskExecutor();
        var opening = new LogOpening { ClusterId = options.ClusterId, CompleteFrom = new LogIndex(1) };
        RecordLog log = RecordLog.TryOpen(
            new PosixStorage(folder), disk, new LogOptions { FilledBatchBytesMax = 0 }, opening, out _)!;
        PeerPort peers = _ports[options.PeerAddress] = new PeerPort(_ports);
        return new Replica(
            options, log, new KvStateMachine(), new ReplicaPorts { Peers = peers, Clients = this, Clock = this },
            new TopicPort { Storage = new PosixStorage($"{folder}/topics"), Executor = disk, Fetch = new NoSources() },
            NullLogger.Instance);
    }

    private sealed class NoSources : ITransferClientTransport
    {
        public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body) => false;

        public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
        {
            address = "";
            header = body = default;
            return false;
        }

        public void Disconnect(string address)
        {
        }
    }

    private sealed class PeerPort(Dictionary<string, PeerPort> all) : IPeerTransport
    {
        private readonly Queue<(int At, int HeaderBytes, int RecordBytes)> _frames = new();
        private readonly ArrayBufferWriter<byte> _bytes = new();

        public long DroppedTotal => 0;

        public bool TryReceive(out PeerFrame frame)
        {
            bool isThere = _frames.TryDequeue(out var next);
            if (!isThere)
                _bytes.ResetWrittenCount();
            ReadOnlySpan<byte> bytes = _bytes.WrittenSpan[next.At..];
            frame = new PeerFrame(bytes[..next.HeaderBytes], bytes.Slice(next.HeaderBytes, next.RecordBytes));
            return isThere;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
        {
            PeerPort peer = all[address];
            peer._frames.Enqueue((peer._bytes.WrittenCount, header.Length, records.Length));
            peer._bytes.Write(header);
            peer._bytes.Write(records);
        }

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }
    }
}
