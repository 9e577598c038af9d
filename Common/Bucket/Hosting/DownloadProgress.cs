using System.Globalization;

namespace Chorus.Bucket;

/// <summary>Shows how far a download is: redrawn on a terminal, and elsewhere as a line every five seconds.</summary>
/// <param name="writer">Standard error.</param>
/// <param name="isTerminal">Whether a person reads along.</param>
/// <param name="totalBytes">What is to be downloaded.</param>
internal sealed class DownloadProgress(TextWriter writer, bool isTerminal, long totalBytes) : IDisposable
{
    private const int RedrawMs = 200;
    private const int LineMs = 5_000;

    private readonly long _startMs = Environment.TickCount64;
    private long _shownMs;
    private long _bytes;

    /// <summary>A size for people.</summary>
    public static string TextOf(double bytes) => bytes switch
    {
        >= 1e9 => string.Create(CultureInfo.InvariantCulture, $"{bytes / 1e9:0.0} GB"),
        >= 1e6 => string.Create(CultureInfo.InvariantCulture, $"{bytes / 1e6:0.0} MB"),
        _ => string.Create(CultureInfo.InvariantCulture, $"{bytes / 1e3:0.0} kB"),
    };

    /// <summary>More has been downloaded.</summary>
    public void Add(long bytes)
    {
        _bytes = Math.Min(totalBytes, _bytes + bytes);
        long ms = Environment.TickCount64 - _startMs;
        if (ms - _shownMs < (isTerminal ? RedrawMs : LineMs))
            return;
        _shownMs = ms;
        string line = $"{100 * _bytes / Math.Max(1, totalBytes),3} %  {TextOf(_bytes)} of {TextOf(totalBytes)}, "
            + $"{TextOf(_bytes * 1e3 / ms)}/s";
        writer.Write(isTerminal ? $"\r{line}\u001b[K" : $"{line}\n");
        writer.Flush();
    }

    /// <summary>Leaves the line to what follows.</summary>
    public void Dispose()
    {
        if (isTerminal && _shownMs > 0)
            writer.Write("\r\u001b[K");
    }
}
