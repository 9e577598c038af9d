using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Client.Shards;

/// <summary><c>backup</c> of a sharded store: one group after the other, while moves are held.</summary>
/// <param name="terminal">Gets warnings.</param>
/// <param name="network">The groups.</param>
/// <param name="listed">The sources of <c>-recov</c>; a group that has none of them is copied from its members.</param>
/// <param name="keepMicros">The value of <c>-keepfor</c>.</param>
/// <param name="stop">Ends it early.</param>
internal sealed class StoreBackup(
    Terminal terminal, IShardNetwork network, IReadOnlyList<SurveyedSource> listed, long? keepMicros,
    CancellationToken stop)
{
    private const string Caveat = "Each group is as it was at its own moment; this is not one moment of the store.";

    // The hold only makes success likely. Without it, a later round copies just the newer records.
    private const int RoundsMax = 3;

    /// <summary>The transfer addresses to copy a group from.</summary>
    public static HostEndpoint[] SourcesOf(ShardGroup group, IReadOnlyList<SurveyedSource> listed) =>
    [
        .. (listed.Where(source => source.ClusterId == new Guid(group.ClusterId.Span))
                .Select(source => source.Address).ToArray() is { Length: > 0 } own
                ? own
                : group.Members.Select(member => member.TransferAddress).Where(address => address.Length > 0))
            .Select(address => HostEndpoint.Parse(address, "-recov")),
    ];

    /// <summary>Backs up, and prints the result.</summary>
    /// <param name="answer">Gets the result.</param>
    /// <param name="layout">A copy of the map.</param>
    /// <param name="directory">The backup.</param>
    public async Task<int> RunAsync(Answer answer, ShardLayout layout, string directory)
    {
        using StoreBackupFolder folder = StoreBackupFolder.Open(directory, layout);
        // Not cancelled by Ctrl-C, which is to release the hold.
        using var ended = new CancellationTokenSource();
        var hold = new MoveHold(new ShardCalls(network, ended.Token), layout.Home);
        Task renewing = Task.CompletedTask;
        using var done = new CancellationTokenSource();
        try
        {
            for (int round = 1; ; round++)
            {
                layout = await HoldAsync(hold, layout).ConfigureAwait(false);
                renewing = round == 1 ? RenewAsync(hold, done.Token) : renewing;
                Copied[] groups = [.. layout.Present.Select(group => Copy(group, folder.PathOf(group)))];
                if (ShardPart.FlawOf([.. groups.Select(group => group.Part)]) is not { } flaw)
                {
                    folder.Write(groups.Select(group => (group.Name, group.Index)));
                    answer.Tell(Text(groups, directory), () => Node(groups));
                    if (Array.Find(groups, group => group.Doubt is not null) is { } doubted)
                        return answer.Fail(OfGroup(doubted.Name, doubted.Doubt!));
                    // Until now the manifest named the indexes of an earlier run, which had to stay restorable.
                    foreach (Copied copied in groups)
                        BackupCommand.Prune(terminal, copied.Options, copied.LastMicros, stop);
                    return ExitCodes.Ok;
                }
                if (round == RoundsMax)
                {
                    throw new ChorusException(
                        ExitCodes.CheckFailed, "slots_moved", $"this backup is incomplete: {flaw}",
                        "Run it again when Client shards status shows no move. Restore uses the last complete run");
                }
                // A group may have joined, which only a newer map names.
                layout = groups.Select(group => group.Part.Table.Layout)
                    .Aggregate(layout, (best, next) => next.IsNewerThan(best) ? next : best);
            }
        }
        finally
        {
            await done.CancelAsync().ConfigureAwait(false);
            await renewing.ConfigureAwait(false);
            await TryAsync(hold.ReleaseAsync(), "moves stay held for up to a minute").ConfigureAwait(false);
            await ended.CancelAsync().ConfigureAwait(false);
        }
    }

    private static string Text(Copied[] groups, string directory) =>
        string.Concat(groups.Select(group => $"{group.Text}\n\n"))
        + $"{directory}: {Plural.Grouped(groups.Length, "group")}, "
        + $"{Plural.Grouped(groups.Sum(group => (long)group.Part.Keys), "key")}; verified: each slot is served once\n"
        + Caveat;

    private static JsonObject Node(Copied[] groups) => new()
    {
        ["keys"] = groups.Sum(group => (long)group.Part.Keys),
        ["bytes"] = groups.Sum(group => (long)group.Node["bytes"]!),
        ["incremental"] = groups.All(group => (bool)group.Node["incremental"]!),
        ["confirmed"] = groups.All(group => (bool)group.Node["confirmed"]!),
        ["equal"] = groups.All(group => group.Node["equal"] is not null) ? true : null,
        ["note"] = Caveat,
        ["groups"] = new JsonArray([.. groups.Select(group => group.Node)]),
    };

    // Keeps no state, so that only one group's is in memory at a time.
    private Copied Copy(ShardGroup group, string path)
    {
        using var zeroMq = new ZmqContext();
        try
        {
            var options = new BackupOptions
            {
                Sources = SourcesOf(group, listed),
                Directory = path,
                KeepMicros = keepMicros,
                Cluster = new Guid(group.ClusterId.Span),
            };
            BackupResult result = new BackupRun(options, stop).Run(zeroMq);
            BackupCommand.Warn(terminal, result.Warning);
            if (result.IsEqual is false)
                throw BackupCommand.Divergence(result);
            ShardPart part = ShardPart.Of(result.State.Store) ?? throw ChorusException.Failed(
                "not_there", "the sources have not reached the index at which it joined", "Try again");
            return new Copied(
                group.Name, result.Last, part, BackupCommand.Text(result, path), BackupCommand.Node(result), options,
                result.State.Last.TimeMicros, BackupCommand.Doubt(result));
        }
        catch (ChorusException error)
        {
            throw OfGroup(group.Name, error);
        }
    }

    private static ChorusException OfGroup(string name, ChorusException error) =>
        new(error.ExitCode, error.Code, $"group {name}: {error.Message}", error.Cure, error);

    // A backup is wanted most when the home is in trouble, and a key that may only read cannot hold anything.
    private async Task<ShardLayout> HoldAsync(MoveHold hold, ShardLayout known)
    {
        Task<ShardLayout> taken = hold.TakeAsync().WaitAsync(stop);
        return await TryAsync(taken, "moves are not held").ConfigureAwait(false)
            ? await taken.ConfigureAwait(false)
            : known;
    }

    private async Task RenewAsync(MoveHold hold, CancellationToken done)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(MoveHold.LifetimeMs / 3));
        await using CancellationTokenRegistration end = done.Register(timer.Dispose);
        while (await timer.WaitForNextTickAsync(CancellationToken.None).ConfigureAwait(false))
            await Task.WhenAny(hold.RenewAsync()).ConfigureAwait(false);
    }

    private async Task<bool> TryAsync(Task change, string consequence)
    {
        try
        {
            await change.ConfigureAwait(false);
            return true;
        }
        catch (ShardException error)
        {
            await terminal.Error.WriteLineAsync(KeyText.Printable($"warning: {consequence}: {error.Message}"))
                .ConfigureAwait(false);
            return false;
        }
    }

    private sealed record Copied(
        string Name, LogIndex Index, ShardPart Part, string Text, JsonObject Node, BackupOptions Options,
        long LastMicros, ChorusException? Doubt);
}
