using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Checks and carries out the steps of the passes that compact a partition.</summary>
internal static class KeepSteps
{
    /// <summary>Whether a step begins a pass, or continues the one under way.</summary>
    public static bool Fits(Partition partition, KeepStep keep)
    {
        CompactionProgress progress = partition.Compaction ?? new CompactionProgress();
        bool begins = keep.Horizon > 0;
        ulong horizon = begins ? keep.Horizon : progress.Horizon;
        // A step names its predecessor, so that one of a former leader is refused. A pass that is under way cannot
        // begin again with a later horizon, or a value before its cursor would outlive its tombstone.
        return partition.Topic.Settings.Compact
            && keep.After == progress.LastIndex
            && begins != progress.HasCursor
            && progress.Cursor < keep.Until && keep.Until <= horizon
            && progress.Horizon <= horizon && horizon <= partition.End;
    }

    /// <summary>Carries out a step that fits.</summary>
    /// <param name="state">The state.</param>
    /// <param name="partition">The partition.</param>
    /// <param name="step">The step.</param>
    /// <param name="batch">Sums up its message, if it has a block.</param>
    /// <param name="source">The index of its command, and where that has the block.</param>
    /// <param name="timeMicros">The time of its command.</param>
    public static void Apply(
        TopicState state, Partition partition, TopicStep step, in BatchSummary batch, BatchSource source,
        long timeMicros)
    {
        LogIndex index = source.Index;
        KeepStep keep = step.Keep;
        CompactionProgress progress = partition.Compaction ??= new CompactionProgress();
        if (keep.Horizon > 0)
        {
            progress.Horizon = keep.Horizon;
            progress.TombstonesUntil = keep.TombstonesUntil;
        }
        Partition companion = state.CompanionOf(partition.Topic, timeMicros).Partitions[partition.Number];
        int newCount = partition.CountBlocksUpTo(progress.Cursor);
        int replacedUntil = partition.CountBlocksUpTo(keep.Until);
        state.RemoveBlocks(partition, newCount, replacedUntil);
        // A trim may have passed the block since the leader made it.
        if (keep.Block?.End > partition.First)
        {
            state.AddBlock(partition, newCount, Describe(keep.Block, companion, batch));
            // Each pass begins a file, so that those of the one before go completely.
            state.Append(companion, step.Messages.Span, batch, timeMicros, source, beginsExtent: newCount == 0);
        }
        progress.LastIndex = index.Value;
        progress.Cursor = keep.Until;
        if (keep.Until == progress.Horizon)
            EndPass(progress, keep.KeepsTombstones, timeMicros);
        partition.FirstOriginal = keep.Until;
        state.Trim(partition, partition.First, index);
        if (!progress.HasCursor)
            partition.BytesAfterPass = partition.BlockBytes;
    }

    // Field by field, because a digest must not cover unknown ones.
    private static BlockInfo Describe(BlockInfo sent, Partition companion, in BatchSummary batch) => new()
    {
        Files = companion.Topic.Owner!.Files,
        Partition = (uint)companion.Number,
        Number = companion.End,
        End = sent.End,
        Count = sent.Count,
        PlainBytes = sent.PlainBytes,
        Bytes = (uint)(BatchFrame.HeaderBytes + batch.Length),
        LastMicros = sent.LastMicros,
        HighestTimeMs = sent.HighestTimeMs,
    };

    // A mark stays until a pass has used it. If each pass moved it, a busy partition would keep all its tombstones.
    private static void EndPass(CompactionProgress progress, bool keepsTombstones, long timeMicros)
    {
        progress.ClearCursor();
        progress.EndedMicros = timeMicros;
        bool awaitsMark = progress.Mark > progress.TombstonesUntil;
        if (keepsTombstones && awaitsMark)
            return;
        progress.Mark = keepsTombstones ? progress.Horizon : 0;
        progress.MarkMicros = keepsTombstones ? timeMicros : 0;
    }
}
