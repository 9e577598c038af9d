namespace Chorus.Common.Messaging;

/// <summary>Limits of a transport over ZeroMQ.</summary>
internal sealed record ZmqTransportOptions
{
    /// <summary>
    /// Largest frame accepted, in bytes; who sends a larger one is disconnected. Default 8 MiB.
    /// </summary>
    public long FrameSizeBytesMax { get; init; } = 8 << 20;

    /// <summary>Frames that may wait for one slow peer; more are dropped and counted. Default 512.</summary>
    public int SendQueueFrames { get; init; } = 512;

    /// <summary>Frames taken from one peer ahead of the loop; then TCP holds it up. Default 256.</summary>
    public int ReceiveQueueFrames { get; init; } = 256;

    /// <summary>
    /// Bytes that may wait for one client that takes none of them for a second; then it is disconnected. Default
    /// 256 MiB.
    /// </summary>
    public long WaitingBytesMax { get; init; } = 256L << 20;

    /// <summary>
    /// Bytes that may wait for all clients together. Beyond it those are disconnected for whom most waits and who take
    /// nothing; beyond four times as many, whoever has most. Default 512 MiB.
    /// </summary>
    public long WaitingBytesInAllMax { get; init; } = 512L << 20;

    /// <summary>
    /// Most clients remembered at once (client transport); frames of others are dropped and counted while
    /// none of these is idle. Default 16,384.
    /// </summary>
    public int ConnectionsMax { get; init; } = 16_384;

    /// <summary>
    /// Most peer addresses sent to at once (peer transport); messages to others are dropped and counted.
    /// Default 64.
    /// </summary>
    public int PeersMax { get; init; } = 64;

    /// <summary>What the listening socket is for. Default: clients.</summary>
    internal PortKind Door { get; init; }
}
