using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>A page whose messages and keys have been found once for all subscribers. Immutable.</summary>
internal sealed class WindowPage
{
    // What the objects take beside the bytes of the page.
    private const int OverheadBytes = 256;
    private const int OverheadBytesPerMessage = 80;

    public WindowPage(ReadResult read, long nowMs)
    {
        Partition = (int)read.Partition;
        From = read.Offset;
        Until = read.Next;
        Horizon = read.Page.Head.Horizon;
        ReadAtMs = nowMs;
        Messages = [.. read.Messages()];
        Keys = Array.ConvertAll(Messages, message => message.Field(TopicMessage.KeyFieldNumber));
        Bytes = read.Page.Bytes + OverheadBytes + (OverheadBytesPerMessage * Messages.Length);
    }

    public int Partition { get; }

    public ulong From { get; }

    /// <summary>Where the next page of its partition begins.</summary>
    public ulong Until { get; }

    public ulong Horizon { get; }

    public long ReadAtMs { get; }

    public StoredMessage[] Messages { get; }

    /// <summary>The key of each message; null if it has none.</summary>
    public ReadOnlyMemory<byte>?[] Keys { get; }

    /// <summary>The memory that it holds.</summary>
    public int Bytes { get; }

    /// <summary>The number of its messages before an offset.</summary>
    public int CountBefore(ulong offset) =>
        Messages.CountWhile(offset, static (message, wanted) => (ulong)message.Offset < wanted);
}
