using System.Buffers.Binary;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>
/// First frame of every message of Transfer, 88 bytes, little-endian: 0 version u8 (1), 1 type u8, 2 content u8,
/// 3 refusal u8, 4 count u32, 8 cluster id (16 bytes), 24 stream u64, 32 first u64, 40 until u64, 48 chain u64,
/// 56 limit u64, 64 position i64, 72 length i64, 80 credit u32, 84 flags u32 (1: the chain is known, 2: a newer
/// snapshot is wanted, 4: one may come while it is taken, 8: one is demanded, 16: a report is repeated). The second
/// frame is the body, where the type has one. What a type does not use is zero.
/// </summary>
internal readonly record struct TransferHeader
{
    /// <summary>Bytes of an encoded header.</summary>
    public const int SizeBytes = 88;

    /// <summary>Version that this code writes and reads.</summary>
    public const byte Version = 1;

    private const uint ChainFlag = 1;
    private const uint NewerFlag = 2;
    private const uint GrowingFlag = 4;
    private const uint DemandFlag = 8;
    private const uint RepeatFlag = 16;

    /// <summary>What the message is.</summary>
    public required TransferMessageType Type { get; init; }

    /// <summary>What the stream carries. Open, Chunk, End, Refused.</summary>
    public TransferContent Content { get; init; }

    /// <summary>Why not. Refused.</summary>
    public TransferRefusal Refusal { get; init; }

    /// <summary>
    /// Chunk: records in the body; with 0 and no body it is a sign of life, which takes no credit. Open: most bytes of
    /// a chunk; a single record or slot may be longer. Report: the newest command version that the observer supports;
    /// 0 when it does not say.
    /// </summary>
    public uint Count { get; init; }

    /// <summary>
    /// The cluster; in Open and Describe <see cref="Guid.Empty"/> for whichever the source belongs to.
    /// </summary>
    public Guid ClusterId { get; init; }

    /// <summary>Chosen by the receiver, unique among its streams; echoed. Report: the observer's incarnation.</summary>
    public ulong Stream { get; init; }

    /// <summary>
    /// Open: first index wanted; least index of a snapshot. Chunk: index of the first record; of the first that the
    /// chunk covers (content Compact); of the snapshot; from which on the log must be applied to the copy (content
    /// Image, also End). End: index behind the last record of the range. Refused: first index kept. Report: last
    /// durable index.
    /// </summary>
    public LogIndex First { get; init; }

    /// <summary>
    /// Open: index behind the last one wanted; 0 for all that there is now; the largest value to go on for ever with
    /// what is still to be committed. Chunk: index behind the last one that this chunk covers. Refused: index of the
    /// newest snapshot that covers what is missing; 0 when there is none. Report: the observer has copied all messages
    /// that were trimmed before this index; 0 when it does not say.
    /// </summary>
    public LogIndex Until { get; init; }

    /// <summary>
    /// Open: chain of the receiver's last record, or maker of the snapshot to go on with, where <see
    /// cref="IsChainKnown"/>. Chunk: chain of the record before
    /// the first (content Log), CRC-32C of the body (content Image and Snapshot). Report: chain of the last durable
    /// record.
    /// </summary>
    public ulong Chain { get; init; }

    /// <summary>
    /// Last index that the source may send at the moment: committed and durable there. Chunk, End, Refused. End of
    /// content Image: last index that must be applied to the copy before it is a state. Report: the two digests of the
    /// observer's history.
    /// </summary>
    public LogIndex Limit { get; init; }

    /// <summary>
    /// Content Image and Snapshot: offset of the body in the file; Open: offset from which on it is wanted. Report:
    /// time of the last durable record, microseconds since 1970.
    /// </summary>
    public long Position { get; init; }

    /// <summary>
    /// Content Image and Snapshot: length of the whole file; 0 while it is not known, to whom <see
    /// cref="IsGrowingTaken"/>. Report: a bit for each kind of finding that the observer has.
    /// </summary>
    public long Length { get; init; }

    /// <summary>Chunks that the source may send from now on. Open, Credit. Report: the traits of the history.</summary>
    public uint Credit { get; init; }

    /// <summary>Whether <see cref="Chain"/> means something. Open.</summary>
    public bool IsChainKnown { get; init; }

    /// <summary>
    /// Whether the receiver would rather wait for a newer snapshot, where much log has come behind the newest one.
    /// Open, content Snapshot, from the beginning.
    /// </summary>
    public bool IsNewerWanted { get; init; }

    /// <summary>
    /// Whether a snapshot may be sent while it is taken, so that its length is known only at the end. Open, content
    /// Snapshot.
    /// </summary>
    public bool IsGrowingTaken { get; init; }

    /// <summary>
    /// Whether a replica that has no snapshot of at least <see cref="First"/> is to take one. It refuses this request
    /// all the same. Open, content Snapshot.
    /// </summary>
    internal bool IsDemanded { get; init; }

    /// <summary>Whether it repeats the last report without its gaps, as Loggers of 0.12.0 do. Report.</summary>
    public bool IsRepeat { get; init; }

    /// <summary>Writes the header.</summary>
    /// <param name="into">At least <see cref="SizeBytes"/> bytes.</param>
    public void Encode(Span<byte> into)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(
            into, Version | (uint)Type << 8 | (uint)Content << 16 | (uint)Refusal << 24);
        BinaryPrimitives.WriteUInt32LittleEndian(into[4..], Count);
        ClusterId.TryWriteBytes(into[8..]);
        BinaryPrimitives.WriteUInt64LittleEndian(into[24..], Stream);
        BinaryPrimitives.WriteUInt64LittleEndian(into[32..], First.Value);
        BinaryPrimitives.WriteUInt64LittleEndian(into[40..], Until.Value);
        BinaryPrimitives.WriteUInt64LittleEndian(into[48..], Chain);
        BinaryPrimitives.WriteUInt64LittleEndian(into[56..], Limit.Value);
        BinaryPrimitives.WriteInt64LittleEndian(into[64..], Position);
        BinaryPrimitives.WriteInt64LittleEndian(into[72..], Length);
        BinaryPrimitives.WriteUInt32LittleEndian(into[80..], Credit);
        uint flags = (IsChainKnown ? ChainFlag : 0) | (IsNewerWanted ? NewerFlag : 0)
            | (IsGrowingTaken ? GrowingFlag : 0) | (IsDemanded ? DemandFlag : 0) | (IsRepeat ? RepeatFlag : 0);
        BinaryPrimitives.WriteUInt32LittleEndian(into[84..], flags);
    }

    /// <summary>What is wrong with bytes that are no header, with the cure where there is one.</summary>
    public static string Objection(ReadOnlySpan<byte> bytes) =>
        bytes.Length == SizeBytes && bytes[0] != Version
            ? $"it uses transfer protocol version {bytes[0]}, this process version {Version}: upgrade the older one"
            : "it sent something that is not a transfer message";

    /// <summary>Reads a header; false for anything that is none. Never throws.</summary>
    public static bool TryDecode(ReadOnlySpan<byte> bytes, out TransferHeader header)
    {
        header = default;
        if (bytes.Length != SizeBytes || bytes[0] != Version)
            return false;
        header = new TransferHeader
        {
            Type = (TransferMessageType)bytes[1],
            Content = (TransferContent)bytes[2],
            Refusal = (TransferRefusal)bytes[3],
            Count = BinaryPrimitives.ReadUInt32LittleEndian(bytes[4..]),
            ClusterId = new Guid(bytes.Slice(8, 16)),
            Stream = BinaryPrimitives.ReadUInt64LittleEndian(bytes[24..]),
            First = new LogIndex(BinaryPrimitives.ReadUInt64LittleEndian(bytes[32..])),
            Until = new LogIndex(BinaryPrimitives.ReadUInt64LittleEndian(bytes[40..])),
            Chain = BinaryPrimitives.ReadUInt64LittleEndian(bytes[48..]),
            Limit = new LogIndex(BinaryPrimitives.ReadUInt64LittleEndian(bytes[56..])),
            Position = BinaryPrimitives.ReadInt64LittleEndian(bytes[64..]),
            Length = BinaryPrimitives.ReadInt64LittleEndian(bytes[72..]),
            Credit = BinaryPrimitives.ReadUInt32LittleEndian(bytes[80..]),
            IsChainKnown = (bytes[84] & ChainFlag) != 0,
            IsNewerWanted = (bytes[84] & NewerFlag) != 0,
            IsGrowingTaken = (bytes[84] & GrowingFlag) != 0,
            IsDemanded = (bytes[84] & DemandFlag) != 0,
            IsRepeat = (bytes[84] & RepeatFlag) != 0,
        };
        return Enum.IsDefined(header.Type);
    }
}

/// <summary>Messages of Transfer; below 16 from the receiver, from 16 on from the source.</summary>
internal enum TransferMessageType : byte
{
    /// <summary>Begins a stream and gives its first credit.</summary>
    Open = 1,

    /// <summary>Lets the source send more chunks.</summary>
    Credit = 2,

    /// <summary>Ends a stream early.</summary>
    Close = 3,

    /// <summary>Asks what the source has; answered by <see cref="Description"/>.</summary>
    Describe = 4,

    /// <summary>
    /// An observer says how far its record is durable; the body is its id, in ASCII. If it has gaps, a zero byte and
    /// each <see cref="Replica.ReportedGap"/> follow. Not answered.
    /// </summary>
    Report = 5,

    /// <summary>A request about topics, answered by <see cref="TopicReply"/>: see <c>topics.proto</c>.</summary>
    Topic = 6,

    /// <summary>Names positions for a stream of <see cref="TransferContent.Messages"/>. Not answered.</summary>
    Follow = 7,

    /// <summary>A part of a stream: whole records, or a piece of an image.</summary>
    Chunk = 16,

    /// <summary>The stream is complete: everything asked for was sent.</summary>
    End = 17,

    /// <summary>The source cannot serve the stream, or not go on with it; the body says why and what to do.</summary>
    Refused = 18,

    /// <summary>A serialized <see cref="Protocol.LogDescription"/>.</summary>
    Description = 19,

    /// <summary>The response to <see cref="Topic"/>.</summary>
    TopicReply = 20,
}

/// <summary>What a stream carries.</summary>
internal enum TransferContent : byte
{
    /// <summary>Every record of a range, in order.</summary>
    Log = 1,

    /// <summary>
    /// Of a range of commands only the last one of each key, set or delete, in order of index: a delete says that what
    /// a state held from the start is gone.
    /// </summary>
    Compact = 2,

    /// <summary>
    /// The state machine's own file, in pieces, while it changes; becomes consistent with the records behind it.
    /// </summary>
    Image = 3,

    /// <summary>The file of the newest snapshot.</summary>
    Snapshot = 4,

    /// <summary>The messages of all topics, without an end: see <c>MessageChunk</c> in <c>topics.proto</c>.</summary>
    Messages = 5,
}

/// <summary>Why a source does not serve a stream.</summary>
internal enum TransferRefusal : byte
{
    /// <summary>It does.</summary>
    None = 0,

    /// <summary>The request makes no sense, or is of a version that the source does not speak.</summary>
    BadRequest = 1,

    /// <summary>The source belongs to another cluster.</summary>
    WrongCluster = 2,

    /// <summary>The range begins before what the source still keeps: a gap. First says what it keeps.</summary>
    NoLongerKept = 3,

    /// <summary>The range begins behind what the source has. Limit says how far it is.</summary>
    NotYetThere = 4,

    /// <summary>The receiver's last record is not the source's: one of the two logs is of something else.</summary>
    WrongChain = 5,

    /// <summary>Too many streams are open, or this one was idle for too long.</summary>
    Overloaded = 6,

    /// <summary>The source finds its own data damaged there.</summary>
    Damaged = 7,

    /// <summary>The source has no content of this kind.</summary>
    NotServed = 8,
}
