using Chorus.Common.Health;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>Keeps the findings of one recording ready for its reports to the replicas. Used by the loop.</summary>
/// <param name="examine">Runs on the thread pool, because it may look at the disk.</param>
/// <param name="clock">The loop's clock.</param>
/// <param name="lacksMessages">Runs there too; see <see cref="ReportedFindings.LacksMessagesBit"/>.</param>
/// <param name="describeHistory">Runs there too, because it takes the lock of the archive.</param>
internal sealed class FindingReporter(
    Func<IEnumerable<Finding>> examine, IClock clock, Func<bool>? lacksMessages = null,
    Func<HistoryReport>? describeHistory = null)
{
    private const long PauseMicros = 500_000;
    private const long HangMicros = 10_000_000;

    private Task<(ulong Findings, HistoryReport History)>? _examining;
    private long _beganMicros;

    // A Logger that has just started does not know yet whether it has the messages.
    private ulong _previous = lacksMessages is null ? 0 : ReportedFindings.LacksMessagesBit;
    private ulong _confirmed = lacksMessages is null ? 0 : ReportedFindings.LacksMessagesBit;

    /// <summary>The value of <see cref="ObserverReport.History"/> at the last call of <see cref="Current"/>.</summary>
    public HistoryReport History { get; private set; }

    /// <summary>The value of <see cref="ObserverReport.Findings"/>. It does not block.</summary>
    public ulong Current()
    {
        long elapsedMicros = clock.MonotonicMicros - _beganMicros;
        if (_examining is { IsCompleted: false })
        {
            bool hangs = elapsedMicros >= HangMicros;
            if (hangs)
                History = default;
            return hangs ? _confirmed | ReportedFindings.Encode(FindingCatalogue.DiskHangs) : _confirmed;
        }
        if (_examining is not null && elapsedMicros < PauseMicros)
            return _confirmed;
        if (_examining is { IsCompletedSuccessfully: true })
        {
            // Two examinations must agree, or the leader would warn of every Logger that has just started.
            _confirmed = _previous & _examining.Result.Findings;
            (_previous, History) = _examining.Result;
        }
        _beganMicros = clock.MonotonicMicros;
        _examining = Task.Run(() => (Examine(), describeHistory?.Invoke() ?? default));
        return _confirmed;
    }

    private ulong Examine() => ReportedFindings.Encode([.. examine().Select(finding => finding.Kind)])
        | (lacksMessages?.Invoke() == true ? ReportedFindings.LacksMessagesBit : 0);
}
