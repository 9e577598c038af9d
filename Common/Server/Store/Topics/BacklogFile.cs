using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps <see cref="TrimmedFiles.CompleteFrom"/> over a restart, since nothing else on the disk shows that a trimmed
/// file is lacking. The file exists only while a Logger may need what is lacking.
/// </summary>
/// <remarks>Little-endian: CRC-32C of the rest u32, index u64.</remarks>
internal sealed class BacklogFile(IStorage storage, TrimmedFiles trimmed, TopicDisk disk, IClock clock)
{
    public const string Name = "backlog";

    private const string TempName = "backlog.tmp";
    private const long PauseMicros = 1_000_000;

    private LogIndex _stored = TrimmedFiles.Complete;
    private long _workAtMicros;
    private bool _isWriting;

    /// <summary>Reads the file, at a start.</summary>
    /// <param name="commit">Up to here, everything counts as lacking if the file is damaged.</param>
    public void Load(LogIndex commit)
    {
        if (!storage.Exists(Name))
            return;
        _stored = Read() ?? commit.Next;
        trimmed.NoteLacking(_stored.Previous);
    }

    /// <summary>Once a round of the loop.</summary>
    public void Work()
    {
        if (_isWriting || clock.MonotonicMicros < _workAtMicros)
            return;
        _workAtMicros = clock.MonotonicMicros + PauseMicros;
        trimmed.ForgetCopied();
        LogIndex from = trimmed.CompleteFrom;
        if (from == _stored)
            return;
        _isWriting = true;
        disk.Run(() => Write(from), hasRoom =>
        {
            _isWriting = false;
            if (hasRoom)
                _stored = from;
        });
    }

    private LogIndex? Read()
    {
        try
        {
            bool isSound = SmallFiles.TryCheck(storage.ReadAll(Name), out ReadOnlySpan<byte> content);
            return isSound && TryReadUInt64LittleEndian(content, out ulong index) && index > 0 ? new(index) : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    private void Write(LogIndex from)
    {
        if (from == TrimmedFiles.Complete)
        {
            storage.DeleteIfExists(Name);
            return;
        }
        byte[] content = new byte[sizeof(ulong)];
        WriteUInt64LittleEndian(content, from.Value);
        storage.Replace(Name, TempName, SmallFiles.WithChecksum(content), isDraft: true);
    }
}
