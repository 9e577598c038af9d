using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Feed;

/// <summary>
/// Fetches the snapshot with which a new record begins, verifies it, and stores it as <see
/// cref="RecordBase.NextName"/>. While active, it alone receives from the transport. Owned by the recorder's loop.
/// </summary>
internal sealed class RecordBaseFetch(
    RecorderOptions options, RecordBasePorts ports, ITransferClientTransport transport, ILogger logger) : IDisposable
{
    private const long RetryMicros = 1_000_000;
    private const string NoRoom = "the disk of this logger has no room for it";

    private readonly SnapshotIntake _intake =
        new(transport, options.Follow.Fetch, ports.Executor, new SnapshotFetchJob(ports.Store.Storage));
    private readonly HashSet<string> _failed = [];
    private long _retryAtMicros;
    private LogIndex _atLeast;
    private int _roomFailures;
    private bool _hasPosted;
    private Stage _stage;

    private enum Stage : byte
    {
        Idle,
        Receiving,
        Verifying,
        Adopting,
        Discarding,
        Done,
    }

    /// <summary>Whether a fetch is under way, or complete.</summary>
    public bool IsActive => _stage != Stage.Idle;

    /// <summary>Whether the snapshot is durable.</summary>
    public bool IsDone => _stage == Stage.Done;

    /// <summary>Name of the source that was asked last.</summary>
    public string Source { get; private set; } = "";

    /// <summary>Why the last attempt failed; empty if none has.</summary>
    public string Failure { get; private set; } = "";

    /// <summary>The attempts in a row that lacked disk space; 0 once the record has passed their gap.</summary>
    /// <param name="position">Last index of the present record.</param>
    public int RoomFailuresAt(LogIndex position) => position < _atLeast ? _roomFailures : 0;

    /// <summary>The source to ask; null if none offers a snapshot, or the last failure is too recent.</summary>
    /// <param name="sources">The sources that answer.</param>
    /// <param name="position">Last index of the present record.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    public FollowSource? Choose(IEnumerable<FeedSource> sources, LogIndex position, long nowMicros)
    {
        if (nowMicros < _retryAtMicros)
            return null;
        // The oldest snapshot has the most history after it.
        return sources
            .Where(source => source.Snapshot > position && source.FirstKept <= source.Snapshot.Next)
            .MinBy(source => (_failed.Contains(source.Who.TransferAddress), source.Snapshot.Value, source.Rank))
            ?.Who;
    }

    /// <summary>Asks a source for a snapshot of at least an index.</summary>
    public void Begin(FollowSource source, LogIndex atLeast, long nowMicros)
    {
        if (_failed.Contains(source.TransferAddress))
            _failed.Clear();
        if (atLeast != _atLeast)
            _roomFailures = 0;
        (_stage, Source, _atLeast) = (Stage.Receiving, source.Id, atLeast);
        logger.FetchesBase(options.Id, atLeast, Source);
        _intake.Begin(source.TransferAddress, options.Follow.ClusterId, atLeast, nowMicros);
    }

    /// <summary>One round.</summary>
    /// <returns>Whether anything was done.</returns>
    /// <exception cref="IOException">The disk failed.</exception>
    public bool Work(long nowMicros)
    {
        bool worked = _intake.Receive(nowMicros);
        if (!_intake.Job.IsFinished || _stage is Stage.Idle or Stage.Done)
            return worked;
        if (_stage == Stage.Discarding)
            (_stage, _retryAtMicros) = (Stage.Idle, nowMicros + RetryMicros);
        else if (_hasPosted && _intake.Job.Error is { } error)
            Discard(Explain(error));
        else if (_stage == Stage.Adopting)
            _stage = Stage.Done;
        else if (_stage == Stage.Verifying)
            Adopt();
        else
            return WriteReceived(nowMicros) || worked;
        return true;
    }

    /// <summary>Closes the file. Call after the executor has stopped.</summary>
    public void Dispose() => _intake.Job.Dispose();

    private bool WriteReceived(long nowMicros)
    {
        if (_intake.Stream.HasFailed)
        {
            Discard(_intake.Stream.Reason);
            return true;
        }
        if (_intake.WaitingBytes > 0 && ports.IsAtReserve())
        {
            Discard(NoRoom);
            return true;
        }
        if (_intake.WaitingBytes > 0)
        {
            _intake.Write(nowMicros, restores: false);
        }
        else if (_intake.Stream.State == TransferStreamState.Complete)
        {
            _stage = Stage.Verifying;
            _intake.Verify();
        }
        else
        {
            return false;
        }
        _hasPosted = true;
        return true;
    }

    private void Adopt()
    {
        SnapshotHeader header = _intake.Job.Verified!.Header;
        if (header.ClusterId != options.Follow.ClusterId || header.Index < _atLeast)
        {
            Discard($"it is of index {header.Index} of cluster {header.ClusterId}");
            return;
        }
        _stage = Stage.Adopting;
        _intake.AdoptAs(RecordBase.NextName);
    }

    // A failed rename may have taken effect, so only a restart can tell which record is the present one.
    private string Explain(Exception error) => error switch
    {
        DiskFullException when _stage != Stage.Adopting => NoRoom,
        LogCorruptionException or NodeDirectoryException => error.Message,
        _ => throw new IOException(error.Message, error),
    };

    private void Discard(string why)
    {
        string failure = $"the snapshot of {Source} could not be fetched: {why.TrimEnd('.')}";
        if (failure != Failure)
            logger.BaseFetchFailed(options.Id, failure);
        (_stage, Failure, _hasPosted) = (Stage.Discarding, failure, false);
        _roomFailures = why == NoRoom ? _roomFailures + 1 : 0;
        _failed.Add(_intake.Stream.Address);
        _intake.Discard();
    }
}
