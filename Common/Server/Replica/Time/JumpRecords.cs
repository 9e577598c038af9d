using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Appends a record without an operation after the log's time has jumped. Followers take their time from records, and
/// the cluster may be idle. Used by the loop's thread.
/// </summary>
/// <remarks>
/// Each leader repeats the last <see cref="LagSkip"/> once. The first record of it may have been truncated, or a Logger
/// may have begun after it.
/// </remarks>
internal sealed class JumpRecords(ReplicaContext replica)
{
    private (Term Term, long SkippedAtMicros) _announced;

    /// <summary>Once a round, before the commands.</summary>
    public void Work()
    {
        RaftNode node = replica.Node;
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone)
            return;
        long skippedAtMicros = replica.Log.LagSkippedAtMicros;
        bool hasNewSkip = skippedAtMicros > 0 && _announced != (node.Term, skippedAtMicros);
        if (!hasNewSkip && !replica.Time.HasUnrecordedJump)
            return;
        byte[] payload = LagSkip.PayloadOf(skippedAtMicros);
        if (!replica.Log.HasRoom(RecordHeader.SizeBytes + payload.Length))
            return;
        replica.Proposals.Append(RecordKind.NoOp, replica.Time.NowMicros, payload);
        replica.Time.HasUnrecordedJump = false;
        _announced = (node.Term, skippedAtMicros);
    }
}
