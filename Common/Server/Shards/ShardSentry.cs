using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Shards;

/// <summary>
/// Asks the other groups whether a rebind has left this cluster out, and if so fences it for good. It runs beside every
/// replica, so that a new leader already knows.
/// </summary>
/// <param name="network">The groups; the servers that it was given are this cluster's.</param>
/// <param name="table">The replica's table; null while it is not sharded.</param>
/// <param name="permit">Holds the replica's writes until the first check has ended.</param>
/// <param name="logger">Where lines go.</param>
internal sealed partial class ShardSentry(
    IShardNetwork network, Func<ShardTable?> table, ShardPermit permit, ILogger logger)
{
    /// <summary>How long a check waits for a silent group, and so holds writes.</summary>
    public const long PatienceMs = 3_000;

    private const long PollMs = 50;

    private ulong _replacedBy;
    private int _turn;

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        bool isConfirmed = false;
        for (long dueMs = 0; ; await network.DelayAsync(PollMs, cancellation).ConfigureAwait(false))
        {
            if (table() is not { State.Unbound: false, Self: { } self } own
                || (network.NowMs < dueMs && permit.Covers(own)))
                continue;
            network.Learn(own.Layout);
            ShardGroup[] others = [.. own.Layout.Present.Where(group => group != self)];
            if (others.Length > 0 && _replacedBy == 0)
            {
                // The home takes turns, because a group may have been replaced together with it.
                ShardGroup witness = others[own.IsHome ? _turn = (_turn + 1) % others.Length : 0];
                isConfirmed = isConfirmed && permit.Covers(own)
                    ? await AskAsync(own, witness, witness, cancellation).ConfigureAwait(false)
                    : (await AskAllAsync(own, others, cancellation).ConfigureAwait(false)).Contains(witness);
            }
            cancellation.ThrowIfCancellationRequested();
            permit.NoteChecked(own.Layout);
            if (_replacedBy != 0)
                await FenceAsync(self, cancellation).ConfigureAwait(false);
            dueMs = network.NowMs + ShardRebind.SentryIntervalMs;
        }
    }

    [LoggerMessage(4320, LogLevel.Error,
        "this cluster stops serving for good: the cluster at {Addresses} has a shard map from a later rebind, which "
            + "leaves it out. {Cure}")]
    private static partial void Replaced(ILogger logger, string addresses, string cure);

    // Asks whichever cluster has a group's addresses now, and returns the groups that are still themselves.
    private async Task<IEnumerable<ShardGroup>> AskAllAsync(
        ShardTable own, ShardGroup[] groups, CancellationToken cancellation)
    {
        bool[] answers = await Task.WhenAll(groups.Select(
            group => AskAsync(own, group, RebindSurvey.At(group.Name, ShardLayout.AddressesOf(group)), cancellation)))
            .ConfigureAwait(false);
        return groups.Where((_, at) => answers[at]);
    }

    // Linearizable, because a replica that has just started may not have applied the rebind again yet.
    private async Task<bool> AskAsync(ShardTable own, ShardGroup group, ShardGroup at, CancellationToken cancellation)
    {
        ShardMap map = own.Layout.Map;
        ClientResult result = await network.ReadAsync(
            at, ShardCommand.Check(own.Self!, map.Generation),
            new ShardCall(ReadMode.Index, network.NowMs + PatienceMs, cancellation)).ConfigureAwait(false);
        if (!result.IsOk
            || ShardReport.Parser.ParseOrNull(result.Payload.Span)?.State is not { Unbound: false } state)
            return false;
        if (ShardLayout.Parse(state.Map) is { } theirs && theirs.Replaces(own.Layout, own.State.ClusterId))
        {
            permit.IsReplaced = true;
            if (Interlocked.Exchange(ref _replacedBy, theirs.Map.Generation) == 0)
                Replaced(logger, string.Join(',', ShardLayout.AddressesOf(group)), ShardRefusal.Replaced.Cure);
        }
        return state.ClusterId == group.ClusterId;
    }

    // The next round repeats it until the table shows it: the cluster may have no leader yet.
    private async Task FenceAsync(ShardGroup self, CancellationToken cancellation)
    {
        var step = new ShardStep
        {
            Kind = ShardStep.Types.Kind.Fence,
            ClusterId = self.ClusterId,
            Number = _replacedBy,
        };
        await network.WriteAsync(null, ShardCommand.Encode(step), new ShardCall(Cancellation: cancellation))
            .ConfigureAwait(false);
    }
}
