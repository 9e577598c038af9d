namespace Chorus.Common.Client;

/// <summary>
/// Commands and queries as bytes, for whatever state machine a cluster runs: a <see cref="ChorusClient"/>, or a cluster
/// for tests. Thread-safe.
/// </summary>
public interface ICommandClient
{
    /// <summary>Sends a command through the log.</summary>
    /// <param name="command">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Ends the wait, not the command.</param>
    /// <returns>What the state machine answered, or why there is no answer.</returns>
    ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default);

    /// <summary>Asks the state machine, linearizably unless the client's options say otherwise.</summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <returns>What the state machine answered, or why there is no answer.</returns>
    ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default);
}
