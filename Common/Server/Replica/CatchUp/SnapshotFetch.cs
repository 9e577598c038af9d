using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Fetches a snapshot from another member, writes it to the disk as it comes, verifies it, and has the core say what it
/// is worth. Installing is a new start from it: so it never happens beside applying. Owned by the loop.
/// </summary>
internal sealed class SnapshotFetch(
    ReplicaOptions options, SnapshotPort port, RaftNode node, ITransferClientTransport transport,
    Func<bool> isTermDurable, ILogger logger, ISnapshotFiles? files = null)
{
    // A snapshot that is newer than what the leader has named committed is so for a heartbeat or two.
    private const long OfferMicros = 10_000_000;

    // Beyond the time that a source may take for a newer snapshot. Its signs of life go on while its writer hangs.
    private const long StuckMicros = 60_000_000;

    private readonly SnapshotIntake _intake = new(transport, options.CatchUpStream, port.Executor, port.Files.Add(
        new SnapshotFetchJob(
            port.Store.Storage, header => Foreign(options, header) is null ? port.MakeState?.Invoke() : null)
        {
            Files = files,
        }));
    private long _nextWriteAt;
    private long _offerUntil;
    private long _awaitedSince;

    private Stage _stage;
    private FileFetch? _files;

    // Whether the last step was begun by an earlier fetch: what came of it says nothing of the source of this one.
    private bool _isStepOld;

    /// <summary>What is done with the snapshot that is fetched.</summary>
    private enum Stage : byte
    {
        Idle,
        Receiving,
        Verifying,
        Offering,
        Adopting,
    }

    /// <summary>Whether a snapshot is being fetched, verified or offered.</summary>
    public bool IsActive => _stage != Stage.Idle;

    /// <summary>The snapshot, durable and verified, from which this node must begin anew; null: not yet.</summary>
    public SnapshotInfo? Installed { get; private set; }

    /// <summary>What restores its state already; the caller's from now on. Null: nothing does.</summary>
    public StateInstallation? TakeInstallation() => Installed is null ? null : Job.TakeInstallation();

    /// <summary>Monotonic time at which what came may be written; far away while that is not what it waits for.
    /// </summary>
    public long NextWorkMicros =>
        WaitingBytes > 0 && IsActive && Job.IsFinished ? _nextWriteAt : long.MaxValue;

    /// <summary>Bytes that came and are not with the disk yet.</summary>
    public int WaitingBytes => _intake.WaitingBytes;

    /// <summary>What is being done, for tests.</summary>
    internal string StageName => _stage.ToString();

    /// <summary>Why the fetch from <see cref="Address"/> ended without a snapshot; empty: it did not.</summary>
    public string Failure { get; private set; } = "";

    /// <summary>The source.</summary>
    public string Address => Stream.Address;

    private SnapshotStream Stream => _intake.Stream;

    private SnapshotFetchJob Job => _intake.Job;

    // Two states would take the memory of two.
    private bool IsStateless => node.LastIndex == LogIndex.Zero && options.StateBase.Length == 0;

    /// <summary>Begins with a source, where possible where another one left off.</summary>
    public void Begin(string address, long nowMicros)
    {
        Check.That(!IsActive, "one snapshot at a time");
        (_stage, Failure) = (Stage.Receiving, "");
        _isStepOld = true;
        _intake.Begin(address, options.ClusterId, node.Commit.Next, nowMicros, wantsNewer: true);
        logger.SnapshotAsked(options.Id, address);
        _nextWriteAt = _awaitedSince = nowMicros;
    }

    /// <summary>Gives up; what has come so far may be gone on with.</summary>
    public void Cancel()
    {
        if (_stage == Stage.Adopting)
            return;
        Job.GiveUpState();
        CancelFiles();
        if (_stage == Stage.Idle)
            return;
        // Its file is closed.
        if (_stage is Stage.Verifying or Stage.Offering)
            Stream.Forget();
        _stage = Stage.Idle;
        _intake.Close();
    }

    /// <summary>Once a round of the loop.</summary>
    /// <returns>Whether something was done.</returns>
    /// <exception cref="ReplicaStoppedException">The disk failed.</exception>
    public bool Work(long nowMicros)
    {
        if (!IsActive || Installed is not null)
            return false;
        bool worked = _stage == Stage.Receiving && Receive(nowMicros);
        if (!Job.IsFinished || !IsActive)
            return worked;
        if (Job.Error is { } error)
        {
            TakeError(error);
            return worked;
        }
        switch (_stage)
        {
            case Stage.Adopting:
                Installed = Job.Verified;
                break;
            case Stage.Verifying:
                (_stage, _offerUntil) = (Stage.Offering, nowMicros + OfferMicros);
                Offer(nowMicros);
                break;
            case Stage.Offering:
                Offer(nowMicros);
                break;
            default:
                worked |= WriteOn(nowMicros);
                break;
        }
        return worked;
    }

    private bool Receive(long nowMicros)
    {
        bool wasEmpty = Stream.Position == 0;
        bool worked = _intake.Receive(nowMicros);
        if (wasEmpty && Stream.Position > 0)
            logger.SnapshotFetchBegins(options.Id, Address, LengthText());
        if (WaitingBytes > 0 || Stream.State != TransferStreamState.Open)
            _awaitedSince = nowMicros;
        if (Stream.HasFailed)
            Fail(Stream.Reason);
        else if (nowMicros - _awaitedSince - StuckMicros >= options.Snapshots.NewerMicrosMax)
            Fail("its snapshot makes no progress");
        return worked;
    }

    private string LengthText() =>
        Stream.Length > 0 ? $"{Stream.Length} bytes" : "which it is taking at the moment";

    private bool WriteOn(long nowMicros)
    {
        if (WaitingBytes > 0)
        {
            if (nowMicros < _nextWriteAt)
                return false;
            _nextWriteAt = nowMicros + WaitingBytes * 1_000_000L / options.SnapshotFetchBytesPerSecond;
            _intake.Write(nowMicros, restores: IsStateless);
        }
        else if (Stream.State == TransferStreamState.Complete)
        {
            _stage = Stage.Verifying;
            _intake.Close();
            _intake.Verify();
        }
        else
        {
            return false;
        }
        _isStepOld = false;
        return true;
    }

    private void Offer(long nowMicros)
    {
        SnapshotInfo snapshot = Job.Verified!;
        string? foreign = Foreign(options, snapshot.Header);
        SnapshotOutcome outcome = foreign is not null
            ? SnapshotOutcome.Ignored
            : node.OfferSnapshot(SnapshotCoordinator.Mark(snapshot)!);
        if (outcome == SnapshotOutcome.Replaces)
        {
            // A crash must not forget the term in which a leader named so much committed, and remember the snapshot.
            if (!isTermDurable() || !HasFiles(snapshot))
                return;
            _stage = Stage.Adopting;
            logger.SnapshotFetched(options.Id, snapshot.Index, snapshot.LengthBytes);
            _intake.AdoptAs(SnapshotNames.Of(snapshot.Index));
            return;
        }
        bool mayBecomeNews = foreign is null && outcome == SnapshotOutcome.Ignored && snapshot.Index > node.Commit;
        if (mayBecomeNews && nowMicros < _offerUntil)
            return;
        Drop(foreign ?? (outcome == SnapshotOutcome.Committed ? "" : "its snapshot cannot be used here"));
    }

    // Installing removes this node's log, which may be one of the few copies of what those files hold.
    private bool HasFiles(SnapshotInfo snapshot)
    {
        if (Job.FetchFiles is not { } fetch)
            return true;
        _files ??= fetch(Address, snapshot.Header.Configuration.Configuration);
        if (_files.Failure is { } failure)
            Drop(failure);
        return _files is { IsReady: true };
    }

    private void CancelFiles()
    {
        _files?.IsCancelled = true;
        _files = null;
    }

    private static string? Foreign(ReplicaOptions options, SnapshotHeader header)
    {
        if (header.ClusterId != options.ClusterId)
            return $"its snapshot is of cluster {header.ClusterId}";
        return header.StateBase == options.StateBase
            ? null
            : $"its snapshot is of a state that began with '{header.StateBase}', not with '{options.StateBase}'";
    }

    private void TakeError(Exception error)
    {
        if (error is LogCorruptionException)
        {
            logger.SnapshotFetchDamaged(options.Id, error.Message);
            Drop(_isStepOld ? "" : "its snapshot is damaged");
        }
        else if (error is NodeDirectoryException newer)
        {
            logger.SnapshotFetchNewer(options.Id, $"{newer.Message}. {newer.Cure}");
            Drop(_isStepOld ? "" : "its snapshot was made by a newer Chorus");
        }
        else if (error is DiskFullException)
        {
            logger.SnapshotWithoutRoom(options.Id);
            Drop("the local disk has no room for its snapshot");
        }
        else
        {
            throw new ReplicaStoppedException(
                $"the disk failed while a fetched snapshot was written: {error.Message}",
                "Check the disk, and start this node again when the disk is healthy",
                error);
        }
    }

    private void Drop(string failure)
    {
        _stage = Stage.Idle;
        Failure = failure;
        CancelFiles();
        _intake.Discard();
    }

    // What came is whole up to where it broke off: another source may have the rest. Where that has another
    // snapshot, older or newer, it must do: the first source may never come back.
    private void Fail(string why)
    {
        _stage = Stage.Idle;
        bool hasAnother = Stream.Refusal is TransferRefusal.NoLongerKept or TransferRefusal.NotYetThere;
        // With a known length only the rest was asked for, and to lack that is no fault.
        Failure = hasAnother && Stream.Length > 0 ? "" : why;
        if (Stream.State == TransferStreamState.Untrue || hasAnother)
            Stream.Forget();
        _intake.Close();
    }
}
