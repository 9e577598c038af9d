using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>A machine on which a step has failed, while it went on at the others.</summary>
internal sealed record MachineFailure(ClusterHost Host, ChorusException Error)
{
    /// <summary>The code of the error that a machine has no folder of the cluster.</summary>
    public const string NoFolder = "no_folder";

    public bool LacksFolder => Error.Code == NoFolder;

    /// <summary>Takes a step on all machines at once. Errors other than those of their shells are thrown.</summary>
    public static async Task<IReadOnlyList<MachineFailure>> CollectAsync(
        IEnumerable<ClusterHost> hosts, Func<ClusterHost, Task> step)
    {
        async Task<MachineFailure?> TryAsync(ClusterHost host)
        {
            try
            {
                await step(host).ConfigureAwait(false);
                return null;
            }
            catch (ChorusException error) when (error.Code is "machine_unreachable" or "machine_failed" or NoFolder)
            {
                return new MachineFailure(host, error);
            }
        }
        return [.. (await Task.WhenAll(hosts.Select(TryAsync)).ConfigureAwait(false)).OfType<MachineFailure>()];
    }

    /// <summary>Throws the error of a machine without which the command cannot go on.</summary>
    public static void ThrowIfAmong(IEnumerable<MachineFailure> failures, IEnumerable<ClusterHost> needed)
    {
        if (failures.FirstOrDefault(failure => needed.Contains(failure.Host)) is { } found)
            throw found.Error;
    }

    public static void WarnOfOldKeys(IEnumerable<MachineFailure> failures, LaunchContext context)
    {
        foreach (MachineFailure failure in failures)
        {
            context.Warn(failure.LacksFolder
                ? $"{failure.Error.Message}, so it has got no keys. {failure.Error.Cure}"
                : $"{failure.Error.Message}. It keeps its previous keys, so run push if it stays in use");
        }
    }
}
