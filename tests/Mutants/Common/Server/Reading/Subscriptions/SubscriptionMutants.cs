namespace Chorus;

/// <summary>Deliberate breakages of the rules of subscriptions, which the simulator must find.</summary>
internal static class SubscriptionMutants
{
    public static bool
        // A subscriber falls asleep although a page was appended since it has looked.
        SleepMissesAppend = false,
        // Waking sets a cursor to the end of the window, also one from a faster server.
        WakeMovesCursorBack = false,
        // Subscribers are woken after their page is appended, so their cursors pass it.
        WakePassesPage = false,
        // A timeout moves the cursor of a subscriber that is awake, and has matches to send.
        PositionPassesMatch = false,
        // A gap wakes nobody, so the positions of the sleepers pass it.
        PositionPassesGap = false,
        // A page without matches ends the wait.
        UnmatchedPageIsEnd = false,
        // The messages of a fetched page are not checked against the ticket.
        ScanSkipsTicket = false;
}
