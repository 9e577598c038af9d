namespace Chorus.Common.Client;

/// <summary>How a commit has ended.</summary>
public enum CommitOutcome
{
    /// <summary>The offset is stored, and the transaction applied.</summary>
    Committed,

    /// <summary>A condition of the transaction does not hold. Nothing was changed; build it again, and retry.</summary>
    ConditionFailed,

    /// <summary>
    /// This process no longer has the message. Nothing was changed, and the partition's owner continues at the stored
    /// offset. Go on with the next message.
    /// </summary>
    Fenced,
}
