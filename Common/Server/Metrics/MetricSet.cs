using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Metrics;

/// <summary>The samples of all metrics at one moment.</summary>
public sealed class MetricSet
{
    private readonly Dictionary<string, List<MetricSample>> _samples = [];

    /// <summary>The metrics that have samples, each with them.</summary>
    public IEnumerable<(MetricFamily Family, IReadOnlyList<MetricSample> Samples)> Families =>
        _samples.Select(pair => (MetricCatalogue.Find(pair.Key), (IReadOnlyList<MetricSample>)pair.Value));

    /// <summary>Adds a sample.</summary>
    /// <param name="name">Of its metric.</param>
    /// <param name="value">In the base unit that the name says.</param>
    /// <param name="labels">Names and values.</param>
    public void Add(string name, double value, params (string Name, string Value)[] labels) =>
        SamplesOf(name).Add(new MetricSample(value, null, labels));

    /// <summary>Adds a sample of 1 or 0.</summary>
    /// <param name="name">Of its metric.</param>
    /// <param name="holds">Whether it is 1.</param>
    /// <param name="labels">Names and values.</param>
    public void Add(string name, bool holds, params (string Name, string Value)[] labels) =>
        Add(name, holds ? 1 : 0, labels);

    /// <summary>Adds durations.</summary>
    /// <param name="name">Of their metric.</param>
    /// <param name="durations">As a node counts them.</param>
    /// <param name="labels">Names and values.</param>
    public void Add(string name, Durations durations, params (string Name, string Value)[] labels) =>
        SamplesOf(name).Add(new MetricSample(0, durations, labels));

    /// <summary>
    /// The text format of Prometheus, 0.0.4: what belongs to a metric stands together, behind its help and type.
    /// </summary>
    public string ToText()
    {
        var text = new StringBuilder(16 << 10);
        foreach ((MetricFamily family, IReadOnlyList<MetricSample> samples) in Families)
        {
            string kind = family.Kind.ToString().ToLowerInvariant();
            text.Append("# HELP ").Append(family.Name).Append(' ').Append(family.Help).Append('\n')
                .Append("# TYPE ").Append(family.Name).Append(' ').Append(kind).Append('\n');
            foreach (MetricSample sample in samples)
            {
                if (sample.Durations is { } durations)
                    Append(text, family.Name, durations, sample.Labels);
                else
                    Append(text, family.Name, sample.Value, sample.Labels);
            }
        }
        return text.ToString();
    }

    private List<MetricSample> SamplesOf(string name)
    {
        if (!_samples.TryGetValue(name, out List<MetricSample>? samples))
            _samples[name] = samples = [];
        return samples;
    }

    private static void Append(
        StringBuilder text, string name, Durations durations, IReadOnlyList<(string Name, string Value)> labels)
    {
        double total = 0;
        for (int i = 0; i < durations.Counts.Count; i++)
        {
            total += durations.Counts[i];
            string limit = i < durations.Counts.Count - 1 ? Text(SecondsOf(durations, i)) : "+Inf";
            Append(text, name + "_bucket", total, [.. labels, ("le", limit)]);
        }
        Append(text, name + "_sum", durations.SumMicros / 1e6, labels);
        Append(text, name + "_count", total, labels);
    }

    /// <summary>A limit of durations, in seconds.</summary>
    internal static double SecondsOf(Durations durations, int limit) =>
        (durations.FirstLimitMicros << limit) / 1e6;

    private static void Append(
        StringBuilder text, string name, double value, IReadOnlyList<(string Name, string Value)> labels)
    {
        text.Append(name);
        for (int i = 0; i < labels.Count; i++)
        {
            text.Append(i == 0 ? '{' : ',').Append(labels[i].Name).Append("=\"").Append(Escaped(labels[i].Value))
                .Append('"');
        }
        text.Append(labels.Count > 0 ? "} " : " ").Append(Text(value)).Append('\n');
    }

    // A value is any text; in quotes, these three would end it or the line.
    private static string Escaped(string value) => value
        .Replace("\\", "\\\\", StringComparison.Ordinal)
        .Replace("\"", "\\\"", StringComparison.Ordinal)
        .Replace("\n", "\\n", StringComparison.Ordinal);

    private static string Text(double value) => value.ToString("R", CultureInfo.InvariantCulture);
}

/// <summary>One sample of a metric.</summary>
/// <param name="Value">Its value; without meaning where there are durations.</param>
/// <param name="Durations">Of a histogram; null: it is none.</param>
/// <param name="Labels">Names and values.</param>
public sealed record MetricSample(
    double Value, Durations? Durations, IReadOnlyList<(string Name, string Value)> Labels);
