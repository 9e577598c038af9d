namespace Chorus;

/// <summary>Deliberate breakages of the rules of health, which the simulator must find.</summary>
internal static class HealthMutants
{
    public static bool
        // A cluster with a leader counts as working, although nothing is committed.
        HangingCommitsUnreported = false,
        // A voter counts as healthy because it responds to the operator.
        SilentVotersUnreported = false,
        // A replica that the leader did not hear for a while never learns that it is heard again.
        UnheardForEver = false;
}
