namespace Chorus;

/// <summary>Deliberate breakages of the rules of timers, which the simulator must find.</summary>
internal static class TimerMutants
{
    public static bool
        // A FIRE publishes a timer that was replaced after the leader had found it due.
        ReplacedTimersFire = false,
        // Apply refuses a time zone that its own replica lacks.
        ZonesCheckedInApply = false,
        // A leader takes UTC for a time zone that it lacks.
        UnknownZonesAreUtc = false,
        // A time zone that the leader lacks holds all timers of the topic.
        UnknownZonesHoldTopic = false,
        // Timers fire while the disk has no room for publishes.
        FiringIgnoresDisk = false,
        // A round fires all that is due, however large it is.
        FiringIgnoresSize = false,
        // A full topic loses its due timers.
        FullTopicsDropTimers = false,
        // The leader fires timers into a full topic.
        FullTopicsGetRecords = false,
        // Topics fire in the order of their names.
        TopicsFireByName = false,
        // The timers of a transaction with keys do not count for the memory quota.
        TransactionsEvadeQuota = false,
        // Setting the same cron expression again skips a run that is due.
        SameCronCountsAnew = false,
        // The timers of a deleted topic stay, and are fired at the next one of its name.
        TimersOutliveTopic = false,
        // Timers are left out of snapshots and digests.
        TimersOutsideSnapshot = false,
        // A delay ends early while the time of the log catches up with the clocks.
        DelaysShrinkWithLag = false,
        // A delay ends when a log that lags jumps to the clocks.
        DelaysEndAtJump = false,
        // A date is due by the clock of the leader alone, if that is far ahead.
        DatesFollowOwnClock = false,
        // A date is due by the time of the log alone.
        DatesIgnoreClocks = false;
}
