namespace Chorus.Common.State;

/// <summary>
/// A part of a state in which a short command can cause much work and output. A replica that catches up counts that
/// against the bytes of log that it applies at once, so that its memory and the pauses of its loop stay bounded.
/// </summary>
internal interface IStateExpansion
{
    /// <summary>The bytes of ordinary commands that would have cost as much, so far. Read by the thread that applies.
    /// </summary>
    long ExpandedBytes { get; }
}
