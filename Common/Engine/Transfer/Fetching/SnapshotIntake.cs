using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>
/// Brings a snapshot from a source to the disk without blocking. A step may be posted only while the job is finished.
/// Owned by a loop.
/// </summary>
internal sealed class SnapshotIntake(
    ITransferClientTransport transport, TransferStreamOptions options, IDiskExecutor executor, SnapshotFetchJob job)
{
    private const int MessagesPerRound = 64;

    private ArrayBufferWriter<byte> _waiting = new();
    private ArrayBufferWriter<byte> _writing = new();
    private int _waitingChunks;

    /// <summary>The stream from the source that was asked last.</summary>
    public SnapshotStream Stream { get; } = new(transport, lane: 1, options);

    /// <summary>Says whether the last step has ended, and how.</summary>
    public SnapshotFetchJob Job => job;

    /// <summary>Bytes that have arrived and are not with the disk yet.</summary>
    public int WaitingBytes => _waiting.WrittenCount;

    /// <summary>Asks a source; see <see cref="SnapshotStream.GoOn"/>.</summary>
    public void Begin(string address, Guid clusterId, LogIndex atLeast, long nowMicros, bool wantsNewer = false)
    {
        // While the disk makes no progress, one fetch after the other must not pile up what came.
        if (WaitingBytes > 2L * options.ChunkBytes * options.WindowChunks)
            Stream.Forget();
        Stream.GoOn(address, clusterId, atLeast, nowMicros, wantsNewer);
        if (Stream.Position == 0)
            _waiting.ResetWrittenCount();
        // No credit is owed for the chunks of an earlier stream.
        _waitingChunks = 0;
    }

    /// <summary>Takes messages from the transport, and drops those of other streams.</summary>
    /// <returns>Whether there were any.</returns>
    public bool Receive(long nowMicros)
    {
        int messages = 0;
        while (messages < MessagesPerRound && transport.TryReceive(out string address, out var header, out var body))
        {
            messages++;
            if (!Stream.TryAccept(address, header, body, nowMicros, out ReadOnlySpan<byte> piece) || piece.IsEmpty)
                continue;
            _waiting.Write(piece);
            _waitingChunks++;
        }
        Stream.Poll(nowMicros);
        return messages > 0;
    }

    /// <summary>Posts the step that writes the waiting bytes; see <see cref="SnapshotFetchJob.Add"/>.</summary>
    public void Write(long nowMicros, bool restores)
    {
        // Credit is returned only as the disk takes the bytes, which limits the memory to two windows.
        Stream.Release(nowMicros, _waitingChunks);
        (_waiting, _writing, _waitingChunks) = (_writing, _waiting, 0);
        _waiting.ResetWrittenCount();
        job.Add(Stream.Position - _writing.WrittenCount, _writing, restores);
        executor.Post(job);
    }

    /// <summary>Posts the step that makes the complete file durable, and verifies it.</summary>
    public void Verify()
    {
        job.Verify();
        executor.Post(job);
    }

    /// <summary>Posts the step that gives the verified file a name.</summary>
    public void AdoptAs(string name)
    {
        job.AdoptAs(name);
        executor.Post(job);
    }

    /// <summary>Leaves the source, and posts the step that deletes the file.</summary>
    public void Discard()
    {
        Close();
        Stream.Forget();
        job.Abandon();
        executor.Post(job);
    }

    /// <summary>Leaves the source. Another one may continue the file.</summary>
    public void Close()
    {
        Stream.Close();
        transport.Disconnect(Stream.Address);
    }
}
