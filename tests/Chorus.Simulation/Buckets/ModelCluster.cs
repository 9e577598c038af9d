using System.Buffers;
using Chorus.Bucket;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Member = Chorus.Raft.Member;

namespace Chorus.Simulation.Buckets;

/// <summary>A cluster without consensus: the production state machine, its records, its snapshots and its messages.
/// </summary>
internal sealed class ModelCluster
{
    public static readonly Guid Id = new("00000000-0000-0000-0000-00000000b0c7");

    private readonly KvStateMachine _store = new();
    private readonly ReplicatedState _state;
    private readonly MemoryStorage _messages = new();

    /// <summary>Begins with some records, as after a return to an earlier state.</summary>
    public ModelCluster(IEnumerable<byte[]> records)
    {
        _state = new ReplicatedState(_store, null);
        _store.Topics.Sink = new FileSink(_messages);
        foreach (byte[] record in records)
            Commit(record);
    }

    public List<byte[]> Records { get; } = [];

    /// <summary>The digest after each record.</summary>
    public List<ulong> Digests { get; } = [];

    /// <summary>How many it has written.</summary>
    public int Snapshots { get; private set; }

    public IEnumerable<Partition> Partitions => _store.Topics.Topics.SelectMany(topic => topic.Partitions);

    public RecordHeader Last => HeaderAt((ulong)Records.Count);

    public RecordHeader HeaderAt(ulong index) => index == 0 ? default : RecordCodec.Header(Records[(int)index - 1]);

    /// <summary>Commits a command. Topics are small, so that they are soon trimmed.</summary>
    public void Write(SeededRandom random, long timeMicros) =>
        Write(Records.Count == 0 ? CommandVersions.Enable(CommandVersions.Newest) : NextCommand(random), timeMicros);

    /// <summary>Commits this command.</summary>
    public void Write(byte[] command, long timeMicros)
    {
        byte[] record = new byte[RecordHeader.SizeBytes + command.Length];
        RecordCodec.Encode(record, Last.Index.Next, new Term(1), Last.Chain, timeMicros, RecordKind.Command, command);
        Commit(record);
    }

    /// <summary>Responds as a transfer port does.</summary>
    public IMessage? Answer(TopicTransferRequest request) => request.Read is { } read
        ? ExtentReader.ReadPiece(_messages, read)
        : TopicCatalogs.Answer(request, _store.Topics, []);

    /// <summary>See <see cref="IBaseSource.FetchExtent"/>.</summary>
    public byte[]? ReadExtent(ExtentKey key) =>
        _messages.Exists(key.FileName) ? _messages.ReadAll(key.FileName).ToArray() : null;

    /// <summary>Loses the messages that it has now, at all replicas.</summary>
    public void LoseMessages()
    {
        foreach (string name in _messages.List())
            _messages.Delete(name);
    }

    /// <summary>Writes a snapshot of the present state.</summary>
    public SnapshotInfo WriteSnapshot(IStorage storage, ulong maker)
    {
        Snapshots++;
        var voter = new Member(new NodeId("a"), 1, MemberKind.Voter, "a:1", "a:2");
        var header = new SnapshotHeader
        {
            ClusterId = Id,
            Last = SnapshotHeader.Mark(Last),
            Maker = maker,
            Configuration = new ConfigurationEntry(new LogIndex(1), new Configuration([voter])),
        };
        using (SnapshotWriter writer = SnapshotWriter.Begin(storage, header))
        {
            using IStateSnapshot entries = _store.BeginSnapshot();
            for (bool hasMore = true; hasMore;)
            {
                var piece = new ArrayBufferWriter<byte>();
                hasMore = entries.TryWrite(piece, 1 << 20);
                if (piece.WrittenCount > 0)
                    writer.Add(entries.Section, piece.WrittenSpan);
            }
            writer.Finish(entries.Digest);
        }
        return SnapshotReader.Verify(storage, SnapshotNames.Of(Last.Index));
    }

    private byte[] NextCommand(SeededRandom random)
    {
        var step = new TopicStep { Topic = random.Chance(0.8) ? "busy" : "quiet" };
        if (_store.Topics.Find(step.Topic) is not { } topic)
        {
            step.Kind = Kind.Create;
            step.Settings = new TopicSettings { Partitions = 2, Bytes = 12_000 };
        }
        else if (random.Chance(0.01))
        {
            step.Kind = Kind.Delete;
            step.TopicId = topic.Id;
        }
        else
        {
            var message = new TopicMessage { Value = ByteString.CopyFromUtf8($"{random.NextBits()}".PadLeft(400)) };
            step.Kind = Kind.Publish;
            step.Partition = (uint)random.Next(2);
            step.Messages = new TopicMessages { Messages = { message } }.ToByteString();
        }
        byte[] command = TopicCommand.Write(step);
        Dictionary<string, BatchCodec> codecs = new() { [step.Topic] = BatchCodec.Zstd };
        return Records.Count % 4 == 0 ? StepCompression.Compress(command, codecs) : command;
    }

    private void Commit(byte[] record)
    {
        _state.Apply(RecordCodec.Header(record), record.AsSpan(RecordHeader.SizeBytes), new ArrayBufferWriter<byte>());
        Records.Add(record);
        Digests.Add(_store.Digest);
    }
}

/// <summary>Keeps the message files of a state, and removes trimmed ones at once.</summary>
internal sealed class FileSink(IStorage storage) : IMessageSink
{
    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        using IStorageFile file =
            storage.Exists(key.FileName) ? storage.Open(key.FileName, writable: true) : storage.Create(key.FileName);
        file.Write(position, [.. header, .. messages]);
    }

    public void Remove(Extent extent, LogIndex index) => storage.DeleteIfExists(extent.Key.FileName);
}
