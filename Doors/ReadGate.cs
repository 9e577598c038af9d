using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Doors;

/// <summary>
/// Limits the reads that the front doors have under way at the store. The size of a value is known only when it has
/// arrived, too late for the memory budget to refuse it. Thread-safe.
/// </summary>
/// <param name="readsMax">Reads at a time.</param>
/// <param name="patience">How long a further read waits for its turn; then it is refused as overloaded.</param>
internal sealed class ReadGate(int readsMax, TimeSpan patience)
{
    private readonly SemaphoreSlim _turns = new(readsMax);

    /// <summary>The gate of this process: one read for each 32 MiB of the heap limit.</summary>
    public static ReadGate Process { get; } =
        new((int)Math.Clamp(MemoryBudget.LimitBytes >> 25, 4, 1 << 16), TimeSpan.FromSeconds(5));

    /// <summary>Runs a read when it is its turn.</summary>
    public async Task<ClientResult> RunAsync(Func<ValueTask<ClientResult>> read)
    {
        if (!await _turns.WaitAsync(patience).ConfigureAwait(false))
            return new ClientResult(Code.Overloaded, default, 0, "too many reads are waiting", "Try again later");
        try
        {
            return await read().ConfigureAwait(false);
        }
        finally
        {
            _turns.Release();
        }
    }
}
