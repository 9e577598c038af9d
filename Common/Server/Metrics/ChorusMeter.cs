using System.Diagnostics.Metrics;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Common.Metrics;

/// <summary>
/// The metrics as the meter <c>Chorus</c> of .NET, for OpenTelemetry and <c>dotnet-counters</c>. Whoever listens asks a
/// thread of his own; nothing is done while nobody listens.
/// </summary>
public sealed class ChorusMeter : IDisposable
{
    /// <summary>Name of the meter.</summary>
    public const string Name = "Chorus";

    private const long RecentMs = 100;

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    private readonly Meter _meter;
    private readonly Func<MetricSet> _collect;
    private readonly Dictionary<string, Histogram<double>> _histograms = [];
    private readonly Dictionary<string, ulong[]> _counted = [];
    private readonly Timer _timer;
    private readonly Lock _gate = new();
    private MetricSet? _recent;
    private long _recentAt;

    /// <summary>Offers the metrics until it is disposed.</summary>
    /// <param name="collect">Reads them; called by threads of listeners.</param>
    /// <param name="tags">What tells this node from others in the same process.</param>
    public ChorusMeter(Func<MetricSet> collect, params IEnumerable<KeyValuePair<string, object?>> tags)
    {
        _collect = collect;
        _meter = new Meter(Name, ProgramVersion.Text, tags);
        foreach (MetricFamily family in MetricCatalogue.All)
            Offer(family);
        _timer = new Timer(_ => RecordDurations(), null, Pause, Pause);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _timer.Dispose();
        _meter.Dispose();
    }

    /// <summary>
    /// Hands on what was counted since the last time. There is no histogram that is asked, so each duration is recorded
    /// again, at a place between its limits that leaves count and sum as they are.
    /// </summary>
    internal void RecordDurations()
    {
        if (!_histograms.Values.Any(histogram => histogram.Enabled))
            return;
        lock (_gate)
        {
            foreach ((MetricFamily family, IReadOnlyList<MetricSample> samples) in _collect().Families)
            {
                foreach (MetricSample sample in samples)
                {
                    if (sample.Durations is { } durations)
                        RecordDurations(_histograms[family.Name], family.Name, durations, sample.Labels);
                }
            }
        }
    }

    private void Offer(MetricFamily family)
    {
        if (family.Kind == MetricKind.Counter)
            _meter.CreateObservableCounter(family.Name, () => Observe(family.Name), null, family.Help);
        else if (family.Kind == MetricKind.Gauge)
            _meter.CreateObservableGauge(family.Name, () => Observe(family.Name), null, family.Help);
        else
            _histograms[family.Name] = _meter.CreateHistogram(
                family.Name, "s", family.Help, null,
                // The defaults are for milliseconds: all of these would fall below the first one.
                new InstrumentAdvice<double> { HistogramBucketBoundaries = LimitsOf(family.Name) });
    }

    // One look of a listener asks for each metric by itself.
    private MetricSet Recent()
    {
        lock (_gate)
        {
            long now = Environment.TickCount64;
            if (_recent is null || now - _recentAt > RecentMs)
                (_recent, _recentAt) = (_collect(), now);
            return _recent;
        }
    }

    private IEnumerable<Measurement<double>> Observe(string name) =>
        from metric in Recent().Families
        where metric.Family.Name == name
        from sample in metric.Samples
        select new Measurement<double>(sample.Value, Tags(sample.Labels));

    private void RecordDurations(
        Histogram<double> histogram, string name, Durations durations,
        IReadOnlyList<(string Name, string Value)> labels)
    {
        string key = name + string.Concat(labels.Select(label => $",{label.Value}"));
        ulong[] now = [.. durations.Counts, durations.SumMicros];
        ulong[] before = _counted.GetValueOrDefault(key) ?? new ulong[now.Length];
        _counted[key] = now;
        // A node that begins anew counts from 0 again.
        if (now.Zip(before).Any(pair => pair.First < pair.Second))
            before = new ulong[now.Length];
        ulong[] counts = [.. now.Zip(before, (a, b) => a - b)];
        (double low, double span) = (0, 0);
        for (int i = 0; i < counts.Length - 1; i++)
        {
            (double from, double until) = LimitsAround(durations, i);
            low += counts[i] * from;
            span += counts[i] * (until - from);
        }
        double place = span == 0 ? 0 : Math.Clamp(((counts[^1] / 1e6) - low) / span, 1e-3, 1);
        KeyValuePair<string, object?>[] tags = Tags(labels);
        for (int i = 0; i < counts.Length - 1; i++)
        {
            (double from, double until) = LimitsAround(durations, i);
            for (ulong n = 0; n < counts[i]; n++)
                histogram.Record(from + ((until - from) * place), tags);
        }
    }

    private static (double From, double Until) LimitsAround(Durations durations, int count) =>
        (count == 0 ? 0 : MetricSet.SecondsOf(durations, count - 1), MetricSet.SecondsOf(durations, count));

    private static double[] LimitsOf(string name)
    {
        Durations limits = (name == "chorus_request_duration_seconds"
            ? Replica.DurationHistogram.OfLong()
            : Replica.DurationHistogram.OfShort()).Describe();
        return [.. Enumerable.Range(0, limits.Counts.Count - 1).Select(i => MetricSet.SecondsOf(limits, i))];
    }

    private static KeyValuePair<string, object?>[] Tags(IReadOnlyList<(string Name, string Value)> labels) =>
        [.. labels.Select(label => KeyValuePair.Create<string, object?>(label.Name, label.Value))];
}
