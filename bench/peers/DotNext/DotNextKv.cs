// A key-value replica on DotNext.Net.Cluster (Raft over its TCP transport, with its write-ahead log) for bench/compare.
// It speaks the protocol of ../hraft. bench/peers/setup builds it as a file-based program, outside the solution.
//
//     DotNextKv NUMBER CLIENT-PORT FIRST-RAFT-PORT DIRECTORY
//
// It is precompiled only to start quickly. The runtime optimizes it by its profile during the warm-up.
#:package DotNext.Net.Cluster@6.12.2
#:property PublishAot=false
#:property PublishReadyToRun=true
#:property InvariantGlobalization=true
#:property NoWarn=DOTNEXT001

using System.Buffers;
using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Threading.Channels;
using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

const int Replicas = 3;
const int HeaderBytes = 8;

int number = int.Parse(args[0]), clientPort = int.Parse(args[1]), raftPort = int.Parse(args[2]);
var store = new Store(new DirectoryInfo(Path.Combine(args[3], "state")));
await store.RestoreAsync();
var logOptions = new WriteAheadLog.Options
{
    Location = Path.Combine(args[3], "log"),
    // The fastest mode by its manual. Shared memory and unbuffered writes measured no faster.
    MemoryManagement = WriteAheadLog.MemoryManagementStrategy.PrivateMemory,
    ChunkSize = 2 << 20,
    ConcurrencyLevel = 512,
};
WriteAheadLog log = new FlushingLog(logOptions, store);
var settings = new RaftCluster.TcpConfiguration(new IPEndPoint(IPAddress.Loopback, raftPort + number))
{
    ColdStart = false,
    ConfigurationStorage = null,
    LowerElectionTimeout = 1000,
    UpperElectionTimeout = 2000,
    MaxReplicationLag = 1024,
    RequestTimeout = TimeSpan.FromSeconds(5),
    TransmissionBlockSize = 64 << 10,
};
var members = ((InMemoryClusterConfigurationStorage<EndPoint>)settings.ConfigurationStorage!)
    .CreateInitialConfigurationBuilder();
for (int i = 0; i < Replicas; i++)
    members.Add(new IPEndPoint(IPAddress.Loopback, raftPort + i));
members.Build();
var cluster = new RaftCluster(settings) { AuditTrail = log };
await cluster.StartAsync(CancellationToken.None);

var listener = new TcpListener(IPAddress.Loopback, clientPort);
listener.Start(backlog: 1024);
while (true)
    _ = ServeAsync(await listener.AcceptSocketAsync());

async Task ServeAsync(Socket socket)
{
    socket.NoDelay = true;
    using var stream = new NetworkStream(socket, ownsSocket: true);
    var input = new BufferedStream(stream, 64 << 10);
    var responses = Channel.CreateUnbounded<Response>(new() { SingleReader = true });
    _ = WriteResponsesAsync(stream, responses.Reader);
    byte[] header = new byte[HeaderBytes];
    try
    {
        while (true)
        {
            await input.ReadExactlyAsync(header);
            byte[] body = new byte[BinaryPrimitives.ReadInt32BigEndian(header) - 4];
            await input.ReadExactlyAsync(body);
            _ = HandleAsync(BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(4)), body, responses.Writer);
        }
    }
    catch (IOException)
    {
        responses.Writer.Complete();
    }
}

async Task HandleAsync(int tag, byte[] body, ChannelWriter<Response> responses)
{
    string result = "+";
    try
    {
        if (body[0] == 'S')
        {
            result = $"+{(cluster.Leader is { IsRemote: false } ? "Leader" : "Follower")} {log.LastAppliedIndex}";
        }
        else
        {
            var entry = new BinaryLogEntry { Content = body, Term = cluster.AuditTrail.Term };
            await cluster.ReplicateAsync(entry, CancellationToken.None);
        }
    }
    catch (Exception error)
    {
        result = "-" + error.Message;
    }

    responses.TryWrite(new Response(tag, result));
}

// Sends the responses that are ready in one system call.
static async Task WriteResponsesAsync(Stream stream, ChannelReader<Response> responses)
{
    var output = new ArrayBufferWriter<byte>();
    while (await responses.WaitToReadAsync())
    {
        while (responses.TryRead(out Response response))
        {
            Span<byte> frame = output.GetSpan(HeaderBytes + response.Body.Length);
            int length = Encoding.ASCII.GetBytes(response.Body, frame[HeaderBytes..]);
            BinaryPrimitives.WriteInt32BigEndian(frame, 4 + length);
            BinaryPrimitives.WriteInt32BigEndian(frame[4..], response.Tag);
            output.Advance(HeaderBytes + length);
        }

        await stream.WriteAsync(output.WrittenMemory);
        output.ResetWrittenCount();
    }
}

internal readonly record struct Response(int Tag, string Body);

/// <summary>Makes a follower flush entries before it confirms them. With the plain log it flushes afterwards.</summary>
internal sealed class FlushingLog(WriteAheadLog.Options options, IStateMachine state)
    : WriteAheadLog(options, state), IPersistentState
{
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<TEntry>(
        ILogEntryProducer<TEntry> entries, long first, bool skipCommitted, CancellationToken token)
    {
        bool hasEntries = entries.RemainingCount > 0;
        await AppendAsync(entries, first, skipCommitted, token);
        if (hasEntries)
            await FlushAsync(token);
    }
}

/// <summary>The replicated state. It never asks for a snapshot.</summary>
internal sealed class Store(DirectoryInfo folder) : SimpleStateMachine(folder)
{
    private readonly Dictionary<string, ReadOnlyMemory<byte>> _values = [];

    protected override ValueTask<bool> ApplyAsync(LogEntry entry, CancellationToken token)
    {
        if (!entry.IsConfiguration && entry.TryGetPayload(out ReadOnlySequence<byte> payload) && payload.Length > 2)
        {
            byte[] command = payload.ToArray();
            _values[Encoding.ASCII.GetString(command, 2, command[1])] = command.AsMemory(2 + command[1]);
        }

        return new(false);
    }

    protected override ValueTask RestoreAsync(FileInfo snapshot, CancellationToken token) =>
        throw new NotSupportedException();

    protected override ValueTask PersistAsync(IAsyncBinaryWriter writer, CancellationToken token) =>
        throw new NotSupportedException();
}
