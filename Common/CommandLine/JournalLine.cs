using System.Globalization;
using Chorus.Common.Log;
using Serilog.Events;
using Serilog.Formatting;

namespace Chorus.Common.Hosting;

/// <summary>Begins each line with its syslog priority, which systemd's journal takes off and stores.</summary>
internal sealed class JournalLine(ITextFormatter inner) : ITextFormatter
{
    public const string ErrorPrefix = "<3>";

    /// <summary>
    /// Whether standard error leads to the journal. The variable alone does not show that, because a process whose
    /// output is redirected inherits it too.
    /// </summary>
    public static bool IsWanted => Environment.GetEnvironmentVariable("JOURNAL_STREAM") is { } stream
        && LibC.InodeOf("/proc/self/fd/2") is { } own && stream == $"{own.Device}:{own.Inode}";

    /// <inheritdoc/>
    public void Format(LogEvent logEvent, TextWriter output)
    {
        string prefix = logEvent.Level switch
        {
            >= LogEventLevel.Error => ErrorPrefix,
            LogEventLevel.Warning => "<4>",
            LogEventLevel.Information => "<6>",
            _ => "<7>",
        };
        using var text = new StringWriter(CultureInfo.InvariantCulture);
        inner.Format(logEvent, text);
        foreach (string line in text.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries))
            output.WriteLine(prefix + line);
    }
}
