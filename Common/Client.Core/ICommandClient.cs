namespace Chorus.Common.Client;

/// <summary>
/// Commands and queries as bytes, for any state machine: a <see cref="ChorusClient"/>, or a test cluster. Thread-safe.
/// </summary>
public interface ICommandClient
{
    /// <summary>Sends a command through the log.</summary>
    /// <param name="command">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Cancels the wait, not the command.</param>
    /// <returns>The state machine's response, or the reason why there is none.</returns>
    ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default);

    /// <summary>Queries the state machine, linearizably unless the client's options say otherwise.</summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Cancels the wait.</param>
    /// <returns>The state machine's response, or the reason why there is none.</returns>
    ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default);
}
