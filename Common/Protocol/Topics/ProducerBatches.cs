namespace Chorus.Common.Protocol;

/// <summary>Reads what a partition remembers of a producer.</summary>
internal static class ProducerBatches
{
    /// <summary>How many of its batches are remembered.</summary>
    public const int CountMax = 5;

    /// <summary>The offset that the first message of a repeated batch got; null if that is not known.</summary>
    /// <remarks>If it was published in several batches, messages of other producers may lie between them.</remarks>
    /// <param name="known">What is remembered.</param>
    /// <param name="sequences">As in <see cref="TopicStep.Sequences"/>.</param>
    /// <param name="count">The messages of the batch.</param>
    public static ulong? OffsetOfRepeat(this TopicRecord.Types.Producer known, IList<ulong> sequences, int count)
    {
        int at = known.Sequences.IndexOf(sequences[^1]);
        if (at < 0 || known.Ends[at] < (ulong)count)
            return null;
        bool wasOneBatch = sequences.Count == 1
            || (at > 0 ? known.Sequences[at - 1] < sequences[0] : known.Sequences.Count < CountMax);
        return wasOneBatch ? known.Ends[at] - (ulong)count : null;
    }

    /// <summary>Whether a step has numbers that are stored, and its hash does not prove that it repeats them.</summary>
    /// <remarks>Where the step or the stored batch has no hash, the numbers alone decide.</remarks>
    public static bool Contradicts(this TopicRecord.Types.Producer known, TopicStep step)
    {
        if (step.Content == 0 || known.Contents is [] or [.., 0] || step.Sequences[0] > known.Sequences[^1])
            return false;
        int at = known.Sequences.IndexOf(step.Sequences[^1]);
        return at < 0 || (known.Contents[at] != 0 && known.Contents[at] != step.Content);
    }
}
