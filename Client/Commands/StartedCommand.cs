using Chorus.Common.Client;

namespace Chorus.Client.Commands;

/// <summary>A command whose request is under way, and which has printed nothing yet.</summary>
/// <param name="Request">Ends with the response.</param>
/// <param name="FinishAsync">Waits for the response, prints it, and returns the exit code.</param>
internal sealed record StartedCommand(Task Request, Func<Task<int>> FinishAsync)
{
    /// <summary>The command of a request, and of what prints its result and returns the exit code.</summary>
    public static StartedCommand Of(ValueTask<ClientResult> request, Func<ClientResult, int> print)
    {
        Task<ClientResult> result = request.AsTask();
        return new StartedCommand(result, async () => print(await result.ConfigureAwait(false)));
    }
}
