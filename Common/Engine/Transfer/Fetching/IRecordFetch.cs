using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Log;

namespace Chorus.Common.Transfer;

/// <summary>Brings records from whichever source has them. Single-threaded; never waits.</summary>
internal interface IRecordFetch
{
    /// <summary>Where it stands.</summary>
    FetchState State { get; }

    /// <summary>Why it failed; null unless it has.</summary>
    FetchFailure? Failure { get; }

    /// <summary>Header of the last record that was handed out; null before the first.</summary>
    RecordHeader? Last { get; }

    /// <summary>Monotonic time of the first question; 0 before.</summary>
    long BegunMicros { get; }

    /// <summary>Monotonic time at which the last chunk so far came; 0 before.</summary>
    long ReceivedMicros { get; }

    /// <summary>What each source brought.</summary>
    IReadOnlyList<FetchSourceReport> Sources { get; }

    /// <summary>Monotonic time at which <see cref="DoWork"/> has something to do at the latest.</summary>
    long NextWorkMicros { get; }

    /// <summary>Takes what has come, asks for what is missing, and judges the sources.</summary>
    void DoWork();

    /// <summary>Takes the next chunk, in order.</summary>
    bool TryTake([NotNullWhen(true)] out FetchedRecords? chunk);

    /// <summary>Gives a chunk back that was taken; its bytes must not be read any more. Only then more is sent.
    /// </summary>
    void Return(FetchedRecords chunk);

    /// <summary>Ends every stream.</summary>
    void Close();
}

/// <summary>Where a fetch stands.</summary>
internal enum FetchState
{
    /// <summary>Records are on their way, or waited for.</summary>
    Running,

    /// <summary>Everything was received, verified and handed out.</summary>
    Complete,

    /// <summary>It cannot go on; see its failure. What was handed out before is verified and counts.</summary>
    Failed,
}

/// <summary>What one source brought to a fetch.</summary>
/// <param name="Address">Its transfer address.</param>
/// <param name="Bytes">Bytes of verified records that came from it.</param>
/// <param name="Trouble">The last thing that went wrong with it, for people; empty: nothing.</param>
/// <param name="IsExcluded">Whether it is not asked any more.</param>
internal sealed record FetchSourceReport(string Address, long Bytes, string Trouble, bool IsExcluded);
