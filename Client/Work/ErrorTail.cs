using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Client.Work;

/// <summary>Passes a command's standard error on to that of this process, and keeps its end. Thread-safe.</summary>
internal sealed class ErrorTail
{
    // Leaves room in a job's error for the words before it.
    private static readonly int TextBytesMax = JobErrors.BytesMax - 128;

    // More, because the output may end in blank lines.
    private static readonly int KeptBytesMax = 4 * TextBytesMax;

    private static readonly Stream StandardError = Console.OpenStandardError();

    private readonly Lock _lock = new();
    private byte[] _kept = [];

    /// <summary>The last lines, or the end of the last one if that is too long.</summary>
    public string Text
    {
        get
        {
            string kept;
            lock (_lock)
                kept = Encoding.UTF8.GetString(_kept).Trim();
            string end = JobErrors.EndOf(kept, TextBytesMax);
            return end.Length == kept.Length ? end : $"... {end[(end.IndexOf('\n') + 1)..]}";
        }
    }

    public void Add(ReadOnlySpan<byte> bytes)
    {
        lock (_lock)
        {
            ReadOnlySpan<byte> added = bytes[Math.Max(0, bytes.Length - KeptBytesMax)..];
            _kept = [.. _kept.AsSpan(Math.Max(0, _kept.Length + added.Length - KeptBytesMax)), .. added];
        }
        try
        {
            StandardError.Write(bytes);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The worker's own output is closed or its disk is full, which must not stop the command.
        }
    }
}
