using System.Globalization;
using Chorus.Common.Storage;

namespace Chorus.Common.Metrics;

/// <summary>What the system knows of this process and of its disk.</summary>
internal static class ProcessMetrics
{
    private static readonly double StartSeconds = new DateTimeOffset(
        System.Diagnostics.Process.GetCurrentProcess().StartTime.ToUniversalTime()).ToUnixTimeMilliseconds() / 1e3;

    /// <summary>Adds them; what the system does not tell is left out.</summary>
    /// <param name="set">Gets them.</param>
    /// <param name="folder">Where the data are.</param>
    public static void AddTo(MetricSet set, string folder)
    {
        set.Add("process_start_time_seconds", StartSeconds);
        set.Add("process_cpu_seconds_total", Environment.CpuUsage.TotalTime.TotalSeconds);
        set.Add("process_resident_memory_bytes", Environment.WorkingSet);
        set.Add("chorus_memory_limit_bytes", MemoryBudget.LimitBytes);
        set.Add("chorus_buffer_bytes", MemoryBudget.Process.UsedBytes);
        set.Add("chorus_buffer_budget_bytes", MemoryBudget.Process.BytesMax);
        set.Add("chorus_buffer_refusals_total", MemoryBudget.Process.Refusals);
        set.Add("chorus_http_streams", StreamUsage.Process.Streams);
        set.Add("chorus_http_streams_limit", StreamUsage.Process.StreamsMax);
        set.Add("chorus_http_ticket_streams", StreamUsage.Process.Tickets);
        set.Add("chorus_http_stream_refusals_total", StreamUsage.Process.Refusals);
        try
        {
            var disk = new DriveInfo(Path.GetFullPath(folder));
            set.Add("chorus_disk_free_bytes", disk.AvailableFreeSpace);
            set.Add("chorus_disk_size_bytes", disk.TotalSize);
            if (!OperatingSystem.IsLinux())
                return;
            set.Add("process_open_fds", Directory.EnumerateFileSystemEntries("/proc/self/fd").Count());
            foreach (string line in File.ReadLines("/proc/self/io"))
            {
                if (line.StartsWith("read_bytes: ", StringComparison.Ordinal))
                    set.Add("chorus_disk_read_bytes_total", Number(line));
                if (line.StartsWith("write_bytes: ", StringComparison.Ordinal))
                    set.Add("chorus_disk_written_bytes_total", Number(line));
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentException)
        {
            // A folder that is not there yet, or a system that hides it.
        }
    }

    private static double Number(string line) =>
        double.Parse(line.AsSpan(line.IndexOf(' ') + 1), CultureInfo.InvariantCulture);
}
