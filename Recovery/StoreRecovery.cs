using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Shards;
using Chorus.Common.Transfer;

namespace Chorus.Recovery;

/// <summary><c>-shards</c>: recovers the groups of a sharded store in turn, and checks that they fit.</summary>
internal static class StoreRecovery
{
    /// <summary>Recovers the cluster of the first source, then the other groups that the recovered maps name.</summary>
    /// <exception cref="ChorusException">It failed.</exception>
    public static List<RecoveryResult> Run(
        ZmqContext context, RecoveryOptions options, RecoveryProgress progress, CancellationToken stop)
    {
        stop.WaitHandle.WaitOne(options.After);
        IReadOnlyList<SurveyedSource> listed;
        using (var pump = new Pump(context, new SystemClock(), stop))
            listed = pump.Survey([.. options.Sources.Select(source => source.ToString())]);
        Guid first = listed.FirstOrDefault(source => source.Description is not null)?.ClusterId
            ?? SourceChoice.Of(listed).ClusterId;
        List<RecoveryResult> results = [Recover(first, [])];
        ShardLayout layout = results[0].Part!.Table.Layout;
        while (layout.Present.FirstOrDefault(group => results.All(done => done.ClusterId != IdOf(group))) is { } next)
        {
            try
            {
                results.Add(Recover(IdOf(next), next.Members.Select(member => member.TransferAddress)));
            }
            catch (ChorusException error)
            {
                throw new ChorusException(
                    error.ExitCode, error.Code, $"group {next.Name}: {error.Message}", error.Cure, error);
            }
            layout = results[^1].Part!.Table.Layout is var newer && newer.IsNewerThan(layout) ? newer : layout;
        }
        return ShardPart.FlawOf([.. results.Select(result => result.Part!)]) is not { } flaw
            ? results
            : throw ChorusException.Failed(
                "slots_moved", $"slots have moved during the recovery: {flaw}",
                "Run it again after Client shards wait, or Client shards pause");

        RecoveryResult Recover(Guid cluster, IEnumerable<string> members)
        {
            string[] own = [.. listed.Where(source => source.ClusterId == cluster).Select(source => source.Address)];
            RecoveryOptions group = options with
            {
                Sources = [.. (own.Length > 0 ? own : members).Select(one => HostEndpoint.Parse(one, "-recov"))],
                Servers = [],
                Preload = null,
                After = TimeSpan.Zero,
            };
            RecoveryResult result = new RecoveryRun(group, progress, stop).Run(context);
            if (result.ClusterId != cluster || result.Part is { Table.State.Unbound: true })
            {
                throw ChorusException.Failed(
                    "wrong_cluster", "the cluster was restored or replaced", "Run Client shards rebind first");
            }
            return result.Part is not null
                ? result
                : throw ChorusException.Failed("refused", "-shards: the cluster is not sharded", "Leave it out");
        }
    }

    private static Guid IdOf(ShardGroup group) => new(group.ClusterId.Span);
}
