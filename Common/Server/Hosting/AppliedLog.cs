using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Writes every command to a file, and flushes it, before the state machine behind it applies the command:
/// the application-level log that decoupled logging is measured against.
/// </summary>
/// <remarks>
/// Records have the format of the replicated log, with a term of 0 and a chain of their own: indexes rise and
/// have gaps where the replicated log holds something else than commands. After a restart the replicated log
/// is applied again, from its start or from where the state in a file or a snapshot ends; what this file already
/// holds is not written twice. Commands that only the state holds are recorded as a hole.
/// </remarks>
internal sealed class AppliedLog : IStateMachine, IStateParts, IDisposable
{
    private const string Extension = ".log";

    private readonly IStateMachine _inner;
    private readonly AppliedLogFile _file;
    private readonly FileLock _lock;
    private LogIndex _applied;

    private AppliedLog(IStateMachine inner, AppliedLogFile file, FileLock @lock)
    {
        _inner = inner;
        _file = file;
        _lock = @lock;
    }

    /// <summary>The file that is written.</summary>
    public string Path => _file.Path;

    /// <summary>
    /// Whether commands are flushed together in <see cref="Applied"/>. The replica must then apply on a thread, which
    /// holds back the responses of a batch until that call has returned.
    /// </summary>
    internal bool FlushesByBatch { get; set; }

    /// <inheritdoc/>
    public ulong Digest => _inner.Digest;

    /// <inheritdoc/>
    public LogIndex RestoredIndex => _inner.RestoredIndex;

    /// <inheritdoc/>
    T? IStateParts.FindPart<T>()
        where T : class => _inner.Find<T>();

    /// <summary>Opens the log of a node.</summary>
    /// <param name="inner">What applies the commands.</param>
    /// <param name="folder">Where the files are; made where it is missing.</param>
    /// <param name="node">Name of the node, with which file names begin.</param>
    /// <param name="startsAnew"> Whether the node has forgotten what it applied before (<c>-inmem</c>): then
    /// a new file begins; otherwise the newest one goes on.
    /// </param>
    /// <exception cref="ChorusException">The folder cannot be used.</exception>
    /// <exception cref="LogCorruptionException">A record that others follow is damaged.</exception>
    public static AppliedLog Open(IStateMachine inner, string folder, string node, bool startsAnew) =>
        Open(inner, folder, node, startsAnew, replica: null);

    /// <summary>The same, but the newest file goes on only if it can be a log of this replica's history.</summary>
    internal static AppliedLog Open(
        IStateMachine inner, string folder, string node, bool startsAnew, StateSetting? replica)
    {
        AppliedLogFile? file = null;
        FileLock? @lock = null;
        try
        {
            PrivatePaths.CreateFolder(folder);
            @lock = FileLock.TryTake(System.IO.Path.Combine(folder, $"{node}-applied.lock"))
                ?? throw ChorusException.Failed(
                    "applied_log", $"-logfolder: another process writes the log of '{node}' in {folder}",
                    "Stop that process, or name another folder");
            // The folder may hold other things, so each file is closed by itself.
            foreach (string earlier in Directory.EnumerateFiles(folder, $"{node}-applied-*{Extension}"))
                PrivatePaths.Close(earlier);
            int newest = NewestNumber(folder, node);
            AppliedLogOrigin? origin = null;
            if (!startsAnew && newest > 0)
                (file, origin) = TryContinue(PathOf(folder, node, newest), replica);
            file ??= AppliedLogFile.Open(PathOf(folder, node, newest + 1));
            if (replica is not null)
                file.SetOrigin(origin ?? new AppliedLogOrigin(replica.ClusterId, HolesUnknownThrough: file.LastIndex));
            LibC.SyncDirectory(folder);
            return new AppliedLog(inner, file, @lock);
        }
        catch (Exception error)
        {
            file?.Dispose();
            @lock?.Dispose();
            if (error is not (IOException or UnauthorizedAccessException))
                throw;
            throw ChorusException.Failed(
                "applied_log",
                $"-logfolder: {folder} cannot be used: {error.Message}",
                "Name a writable folder",
                error);
        }
    }

    /// <summary>Learns the index after which the replica will apply its log.</summary>
    /// <returns>The hole that this leaves, which is now in the file; null if there is none.</returns>
    /// <exception cref="ChorusException">The file contradicts the log, or cannot be written.</exception>
    internal AppliedLogHole? ResumeAfter(LogIndex restored, RecordLog log)
    {
        if (_file.LastIndex >= log.FirstIndex)
            _file.CheckAgainst(log.HeaderAt(_file.LastIndex));
        _applied = restored;
        if (MayHoldCommands(log, _file.CoveredIndex.Next, restored.Next))
            return _file.AppendHole(restored);
        NoteProgress();
        return null;
    }

    /// <summary>Notes durably that the file lacks nothing of what has been applied.</summary>
    /// <remarks>
    /// A state is often some entries ahead of the last command, because of elections, sessions and repeated requests.
    /// Once the replicated log is cut behind its snapshot, only this note tells such entries from a hole.
    /// </remarks>
    internal void NoteProgress() => _file.Cover(_applied);

    /// <inheritdoc/>
    public Code Validate(ReadOnlySpan<byte> command, out string message) => _inner.Validate(command, out message);

    /// <inheritdoc/>
    public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response)
    {
        _file.Append(index, timeMicros, command);
        if (!FlushesByBatch)
            _file.Flush();
        return _inner.Apply(index, timeMicros, command, response);
    }

    /// <inheritdoc/>
    public byte CommandVersion => _inner.CommandVersion;

    /// <inheritdoc/>
    public byte VersionOf(ReadOnlySpan<byte> command) => _inner.VersionOf(command);

    /// <inheritdoc/>
    public IReadOnlyList<byte[]> Due(long timeMicros) => _inner.Due(timeMicros);

    /// <inheritdoc/>
    public bool IsDigest(ulong digest) => _inner.IsDigest(digest);

    /// <inheritdoc/>
    public int ExpectsAhead => _inner.ExpectsAhead;

    /// <inheritdoc/>
    public void Expect(ReadOnlySpan<byte> command) => _inner.Expect(command);

    /// <inheritdoc/>
    public IStateSnapshot? BeginSnapshot()
    {
        NoteProgress();
        return _inner.BeginSnapshot();
    }

    /// <inheritdoc/>
    public void Restore(LogIndex index, SnapshotRestore snapshot) => _inner.Restore(index, snapshot);

    /// <inheritdoc/>
    public void Applied(LogIndex index, SessionTable sessions)
    {
        // First the log: a restart does not write the commands again that a state in a file already holds.
        _file.Flush();
        _applied = index;
        _inner.Applied(index, sessions);
    }

    /// <inheritdoc/>
    public SessionTable RestoredSessions() => _inner.RestoredSessions();

    /// <inheritdoc/>
    public bool HasRoom => _inner.HasRoom;

    /// <inheritdoc/>
    public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
        _inner.Query(query, response, out message);

    /// <inheritdoc/>
    public Code QueryAt(long timeMicros, ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
        _inner.QueryAt(timeMicros, query, response, out message);

    /// <summary>Closes the file.</summary>
    public void Dispose()
    {
        _file.Dispose();
        _lock.Dispose();
    }

    private static (AppliedLogFile? File, AppliedLogOrigin? Origin) TryContinue(string path, StateSetting? replica)
    {
        if (replica is null)
            return (AppliedLogFile.Open(path), null);
        AppliedLogOrigin? origin = AppliedLogOrigin.Load(path);
        if (origin is not null && origin.ClusterId != replica.ClusterId)
            return default;
        // With an older copy of the data, the entries beyond its log may now become commands.
        if (origin is not null && origin.IdleThrough > replica.LogEnd)
            origin = origin with { IdleThrough = replica.LogEnd };
        AppliedLogFile file = AppliedLogFile.Open(path);
        if (LogIndex.Max(file.LastIndex, origin?.IdleAfter ?? LogIndex.Zero) <= replica.LogEnd)
            return (file, origin);
        // A replica applies only what its own log has, so its data was deleted or replaced by an older copy. The
        // indexes at the end of this file may now get other commands, which would be skipped as already written.
        file.Dispose();
        return default;
    }

    private static bool MayHoldCommands(RecordLog log, LogIndex from, LogIndex until)
    {
        for (LogIndex index = from; index < until; index = index.Next)
        {
            if (index < log.FirstIndex || index > log.LastIndex)
                return true;
            if (log.HeaderAt(index).Kind is RecordKind.Command or RecordKind.SessionCommand)
                return true;
        }
        return false;
    }

    private static string PathOf(string folder, string node, int number) =>
        System.IO.Path.Combine(folder, $"{node}-applied-{number:d4}{Extension}");

    private static int NewestNumber(string folder, string node)
    {
        string prefix = $"{node}-applied-";
        int newest = 0;
        foreach (string path in Directory.EnumerateFiles(folder, $"{prefix}*{Extension}"))
        {
            string digits = System.IO.Path.GetFileNameWithoutExtension(path)[prefix.Length..];
            if (int.TryParse(digits, out int number))
                newest = Math.Max(newest, number);
        }
        return newest;
    }
}
