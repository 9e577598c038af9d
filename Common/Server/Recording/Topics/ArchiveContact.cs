using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>Judges how fresh an archive is, from the recorder's reports and from its rounds. Thread-safe.</summary>
internal sealed class ArchiveContact(TopicArchive archive, ArchiveDivergence divergence, IClock clock)
{
    // Without a stream, an idle archive asks its source every five seconds.
    private const long SilenceMicrosMax = 8_000_000;

    // Enough to find a source that runs, or another one after a failure.
    private const long SearchMicros = 3_000_000;

    // A Logger that hears its cluster, and has no catalog after this time, cannot reach a transfer port.
    private const long StartMicrosMax = 30_000_000;

    private readonly Lock _lock = new();
    private readonly long _createdAtMicros = clock.MonotonicMicros;
    private long? _openedAtMicros;
    private long _changedAtMicros;
    private long _searchedAtMicros = long.MinValue;
    private long _ageMicrosMin;
    private bool _isSearching;
    private bool _awaitsGroups;

    /// <summary>Takes a report of the recorder, whose log is open by then.</summary>
    /// <param name="isSearching">Whether it has lost the cluster. A source that is cut off too still responds.</param>
    /// <param name="awaitsGroups">Whether the Logger has yet to learn which other shards it must record.</param>
    /// <param name="contactAgeMicros">The time since it was last in touch with the cluster.</param>
    public void Note(bool isSearching, bool awaitsGroups, long contactAgeMicros = 0)
    {
        long now = clock.MonotonicMicros;
        lock (_lock)
        {
            _openedAtMicros ??= now;
            if (isSearching != _isSearching)
                _changedAtMicros = now;
            if (isSearching)
                _searchedAtMicros = now;
            _isSearching = isSearching;
            // Until they notice the loss of the cluster, Loggers that reach each other take each other for complete.
            _ageMicrosMin = isSearching ? contactAgeMicros : 0;
            _awaitsGroups = awaitsGroups;
        }
    }

    /// <param name="worker">Fills the archive; null before that has begun.</param>
    public ArchiveFreshness Judge(ArchiveWorker? worker)
    {
        long? heardAt = worker?.Catalogs.HeardAtMicros;
        long? caughtUpAt = worker?.Mirror.CaughtUpAtMicros;
        long completeAt = archive.CompleteAtUnixMicros;
        long now = clock.MonotonicMicros;
        lock (_lock)
        {
            ArchiveState state = StateOf(worker, heardAt, now);
            return new ArchiveFreshness
            {
                State = state,
                IsSettling = state switch
                {
                    ArchiveState.Starting => now - (_openedAtMicros ?? _createdAtMicros) < StartMicrosMax,
                    ArchiveState.CutOff => now - _changedAtMicros < SearchMicros,
                    _ => false,
                },
                IsInFirstCopy = heardAt is not null && caughtUpAt is null,
                IsFarBehind = caughtUpAt is null || now - caughtUpAt > SilenceMicrosMax,
                Copied = worker?.Mirror.Copied ?? 0,
                Uncopied = (ulong)(worker?.Mirror.Lag ?? 0),
                NowMicros = now,
                ServedSlots = worker?.Catalogs.ServedSlots,
                SilenceMicros = now - heardAt,
                AgeMicros = completeAt > 0 && completeAt <= clock.UnixMicros
                    ? Math.Max(clock.UnixMicros - completeAt, _ageMicrosMin)
                    : null,
            };
        }
    }

    private ArchiveState StateOf(ArchiveWorker? worker, long? heardAt, long now)
    {
        if (divergence.IsDiverged)
            return ArchiveState.Diverged;
        if (_openedAtMicros is null || !archive.IsLoaded)
            return ArchiveState.Starting;
        long graceMicros = _isSearching ? SearchMicros : StartMicrosMax;
        if ((heardAt is null || _awaitsGroups) && now - _openedAtMicros < graceMicros)
            return ArchiveState.Starting;
        // What it has heard before a search says nothing about the messages that were published during it.
        if (_isSearching || heardAt is null || heardAt < _searchedAtMicros)
            return ArchiveState.CutOff;
        // The silence also covers a transfer port that is blocked, and a thread that has ended or hangs on its disk.
        bool isStuck = now - heardAt > SilenceMicrosMax || worker is { Trouble.Length: > 0, Mirror.Lag: > 0 };
        return isStuck ? ArchiveState.CutOff : ArchiveState.Current;
    }
}
