using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Shards;

/// <summary>
/// Asks a sharded store for its overview again and again, for displays. A group that is down takes a timeout to show
/// it, so the previous overview is returned meanwhile. One call at a time.
/// </summary>
internal sealed class ShardProbe(IShardNetwork network, CancellationToken stop)
{
    private static readonly TimeSpan Grace = TimeSpan.FromMilliseconds(400);

    private readonly ShardCalls _calls = new(network, stop);
    private Task<ShardOverview?>? _asked;
    private ShardOverview? _latest;

    /// <summary>The newest overview; null if there is none yet.</summary>
    public async Task<ShardOverview?> LatestAsync()
    {
        Task<ShardOverview?> asked = _asked ??= AskAsync(_latest?.Layout);
        if (_latest is null || await Task.WhenAny(asked, Task.Delay(Grace, stop)).ConfigureAwait(false) == asked)
        {
            _asked = null;
            _latest = await asked.ConfigureAwait(false);
        }
        return _latest;
    }

    private async Task<ShardOverview?> AskAsync(ShardLayout? known)
    {
        try
        {
            known = await _calls.CopyOfMapAsync().ConfigureAwait(false);
        }
        catch (ShardException)
        {
            // The other groups may still respond.
        }
        return known is null ? null : await ShardOverview.AskAsync(_calls, known).ConfigureAwait(false);
    }
}
