using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The archive of one cluster of a Logger, and the thread that fills it. Thread-safe.</summary>
internal sealed class RecordedTopics : ITopicSource, IDisposable
{
    private const int TickMs = 200;
    private const long SyncMicros = 5_000_000;

    // Sources are asked at every tick for this long after the record has grown, or at this interval without topics.
    private const long ActiveMicros = 1_000_000;

    // Otherwise they are asked rarely: a record that stands still may have a gap.
    private const long IdleMicros = 5_000_000;

    private readonly string _name;
    private readonly TopicArchive _archive;
    private readonly LogView _view;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _stop = new();
    private readonly Thread _thread;
    private volatile Sources _sources = new([], []);
    private volatile ArchiveMirror? _mirror;
    private volatile string _trouble = "";
    private (LogIndex Index, long AtMicros) _recorded;
    private long _askedAtMicros = long.MinValue / 2;
    private long _syncedAtMicros;

    /// <summary>Starts the thread, which opens the archive, and copies once the record is open.</summary>
    public RecordedTopics(
        string name, IStorage directory, LogView view, long? keepBytes, ZmqContext context, IClock clock,
        ILogger logger)
    {
        (_name, _view, _clock, _logger) = (name, view, clock, logger);
        _archive = new TopicArchive(new TopicFolder(directory));
        Reads = new ArchiveReads(_archive);
        _thread = new Thread(() => Run(context, keepBytes)) { Name = $"archive {name}", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Serves the archive.</summary>
    public ArchiveReads Reads { get; }

    /// <summary>Says whom to copy from.</summary>
    /// <param name="members">The other members; none while the Logger does not belong to the cluster.</param>
    /// <param name="followed">The name of the one that the record comes from: a follower, if one is up to date.</param>
    public void Use(IReadOnlyList<FollowSource> members, string followed)
    {
        ILookup<bool, string> isNear = members.Where(member => member.TransferAddress.Length > 0)
            .OrderBy(member => member.Id != followed)
            .ToLookup(member => !member.IsLogger || member.Id == followed, member => member.TransferAddress);
        _sources = new Sources([.. isNear[true].Distinct()], [.. isNear[false].Distinct()]);
    }

    /// <inheritdoc/>
    public IMessage? Answer(TopicTransferRequest request) => Reads.Answer(request);

    /// <inheritdoc/>
    public void Describe(LogDescription description)
    {
        description.HasTopics = _archive.LastId != 0;
        if (description.Following is not { } following)
            return;
        following.Counters["chorus_archive_bytes"] = (ulong)_archive.Bytes;
        following.Counters["chorus_archive_lag_messages"] = (ulong)(_mirror?.Lag ?? 0);
        following.Counters["chorus_archive_lost_messages_total"] = (ulong)(_mirror?.LostTotal ?? 0);
        following.Counters["chorus_archive_damaged_files"] = (ulong)(_mirror?.DamagedCount ?? 0);
        if (_trouble is { Length: > 0 } trouble)
            following.Notice = following.Notice.Length > 0 ? $"{following.Notice}; it {trouble}" : $"it {trouble}";
    }

    /// <summary>Ends the thread.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _thread.Join();
        _stop.Dispose();
    }

    private void Run(ZmqContext context, long? keepBytes)
    {
        try
        {
            new IoRetry(() => !_stop.IsCancellationRequested).Enter();
            if (!_archive.Load(_stop.Token))
                _logger.CatalogDamaged(_name, Path.Combine(_archive.Storage.Location, CatalogFile.Name));
            while (_view.Extent is null)
                Pause();
            using var pump = new Pump(context, _clock, _stop.Token);
            var peers = new TopicPeers(pump, _clock, _view.Extent.ClusterId);
            Loop(_mirror = new ArchiveMirror(_name, _archive, peers.Call, keepBytes, _clock, _logger));
        }
        catch (OperationCanceledException)
        {
        }
        catch (Exception error)
        {
            // The record goes on, and what is archived is still served.
            Complain($"no longer archives messages: {error.Message}. Check the disk, and restart the Logger");
        }
    }

    private void Loop(ArchiveMirror mirror)
    {
        try
        {
            while (true)
            {
                if (!TryWork(mirror))
                    Pause();
            }
        }
        catch (OperationCanceledException)
        {
            _archive.Sync();
        }
    }

    private void Pause()
    {
        _stop.Token.WaitHandle.WaitOne(TickMs);
        _stop.Token.ThrowIfCancellationRequested();
    }

    // True if there is more to do at once.
    private bool TryWork(ArchiveMirror mirror)
    {
        (Sources sources, long now) = (_sources, _clock.MonotonicMicros);
        try
        {
            if (now - _syncedAtMicros >= SyncMicros)
            {
                _archive.Sync();
                _syncedAtMicros = now;
            }
            mirror.Repair([.. sources.Near, .. sources.Loggers]);
            if (sources.Near.Length == 0 || !IsDue(mirror, now))
                return false;
            _askedAtMicros = now;
            bool hasMore = mirror.Work(sources.Near, sources.Loggers);
            if (_trouble.Length > 0)
                _logger.ArchiveResumes(_name);
            _trouble = "";
            return hasMore;
        }
        catch (DiskFullException)
        {
            Complain("cannot archive messages, because the disk is full. Make room or lower -keep, and it resumes");
            mirror.Trim();
            return false;
        }
    }

    private bool IsDue(ArchiveMirror mirror, long now)
    {
        if (_view.Extent!.Limit.Index is var index && index != _recorded.Index)
            _recorded = (index, now);
        bool isActive = _askedAtMicros - _recorded.AtMicros < ActiveMicros || mirror.Lag > 0 || _trouble.Length > 0;
        return now - _askedAtMicros >= (!isActive ? IdleMicros : _archive.LastId == 0 ? ActiveMicros : 0);
    }

    private void Complain(string trouble)
    {
        if (trouble != _trouble)
            _logger.ArchiveStops(_name, trouble);
        _trouble = trouble;
    }

    private sealed record Sources(string[] Near, string[] Loggers);
}
