namespace Chorus.Common.Transfer;

/// <summary>The failures of one source, and when it may be tried again.</summary>
/// <remarks>
/// All that copy from other nodes use this rule: a source that fails gets a pause, which doubles with each failure in
/// a row up to a limit. No source is given up for good. A user has one instance for each source and purpose, since a
/// source that cannot serve history may still publish its feed. See "Failed sources" in docs/design/copying.md.
/// </remarks>
/// <param name="pauseMicrosMin">The pause after the first failure.</param>
/// <param name="pauseMicrosMax">The longest pause.</param>
internal sealed class SourceHealth(long pauseMicrosMin, long pauseMicrosMax)
{
    private const int DoublingsMax = 16;

    /// <summary>The failures since the last success.</summary>
    public int Failures { get; private set; }

    /// <summary>The end of its last pause, on the monotonic clock.</summary>
    public long RetryAtMicros { get; set; } = long.MinValue / 2;

    /// <summary>Whether it may be tried.</summary>
    public bool IsReady(long nowMicros) => nowMicros >= RetryAtMicros;

    /// <summary>Counts a failure, and returns the length of the pause that begins.</summary>
    public long Fail(long nowMicros)
    {
        long pauseMicros = Math.Min(pauseMicrosMin << Math.Min(Failures, DoublingsMax), pauseMicrosMax);
        Failures++;
        RetryAtMicros = nowMicros + pauseMicros;
        return pauseMicros;
    }

    /// <summary>The source has delivered. A pause that has begun still runs to its end.</summary>
    public void Succeed() => Failures = 0;
}
