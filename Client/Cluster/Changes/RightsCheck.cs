using Chorus.Client.Commands;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Finds the callers that an upgrade would lock out, before any server is stopped.</summary>
internal static class RightsCheck
{
    // A key that was copied by hand to the machines alone shows only as a difference in the grants.
    private static readonly FindingKind[] Kinds =
        [FindingCatalogue.KeyWithoutRole, FindingCatalogue.ConsumerNotGranted, FindingCatalogue.GrantsDiffer];

    private static readonly Finding NotChecked = FindingCatalogue.ConsumerNotGranted.Of(
        "Client doctor has failed, so any caller may be among those that the upgrade refuses",
        "Run it yourself, with the cluster's keyring");

    /// <summary>Refuses a key without a role, and asks for <c>-yes</c> if another caller may be refused.</summary>
    public static async Task RunAsync(Launcher launcher)
    {
        LaunchContext context = launcher.Context;
        // The trial of the flags has used other keys than these.
        if (launcher.Plan.MakesKeys)
            TrustedKeys.RequireRoles(context.Folder.Keys);
        GroupClient client = launcher.ClientOf(0);
        GroupStatus status = await client.StatusAsync().ConfigureAwait(false);
        if (!status.Voters.Select(status.VersionOf).OfType<string>().Any(ConsumerGrantAdvice.IsDue))
            return;
        Finding[] findings = await client.DiagnoseAsync(Kinds).ConfigureAwait(false) ?? [NotChecked];
        if (Array.Find(findings, finding => finding.Kind == FindingCatalogue.KeyWithoutRole) is { } key)
            throw ChorusException.Failed("keys", key.Message, key.Cure);
        foreach (Finding finding in findings)
            context.Warn($"{finding.Message}. {finding.Cure}");
        if (findings.Length > 0 && !context.IsConfirmed)
        {
            throw ChorusException.Failed(
                "refused", "the upgrade may lock out the callers that are named above; nothing was changed",
                "Give them the rights that they need. If what remains needs none, repeat the command with -yes (before "
                    + "any --)");
        }
    }
}
