namespace Chorus.Raft;

/// <summary>Deliberate breakages of the rules for pauses and restarts, which the simulator must find.</summary>
internal static class PauseMutants
{
    public static bool
        // A leader jumps by the step of its own clock, whatever the others say.
        JumpsByOwnClock = false,
        // A step of any size is taken for a pause.
        JumpsBeyondThreeDays = false,
        // A write is appended between the step and the jump.
        WritesBeforeJump = false,
        // The jump goes all the way to the clocks.
        JumpClosesOlderLag = false,
        // Only the process that has jumped over a lag spares the earlier messages.
        NewLeaderForgetsLagSkip = false,
        // Only a process that has seen a jump over a pause spares the messages from just before it.
        RestartForgetsJumps = false,
        // A start on a tight disk copies the batches that it has stored by links.
        ReplayCopiesLinkedBatches = false;
}
