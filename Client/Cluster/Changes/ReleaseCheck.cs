using System.Text.RegularExpressions;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>Refuses the programs of a release to which this <c>Client</c> must not take a cluster.</summary>
internal static partial class ReleaseCheck
{
    /// <summary>Checks the programs of an upgrade, before any server is stopped.</summary>
    /// <param name="launcher">The cluster.</param>
    /// <param name="said">What they print for <c>-version</c>; empty if that is not known.</param>
    public static async Task RunAsync(Launcher launcher, string said)
    {
        if (ReleaseOf(said) is not { } release || ReleaseOf(ProgramVersion.Text) is not { } own || release == own)
            return;
        // The units, the scripts and the steps of an upgrade are part of Client.
        if (release > own)
        {
            throw ChorusException.Failed(
                "other_release", $"the programs are of release {release}, which this Client of {own} does not know",
                "Nothing was changed. Run the same command with the Client that lies beside them");
        }
        bool isPrevious = release.Major < own.Major || release.Minor == own.Minor - 1;
        foreach (int group in launcher.Plan.GroupNumbers)
        {
            int? enabled = await launcher.ClientOf(group).FindEnabledVersionAsync().ConfigureAwait(false);
            if (enabled is null || enabled < CommandVersions.Automatic
                || (isPrevious && enabled == CommandVersions.Automatic))
                continue;
            throw ChorusException.Failed(
                "other_release", $"the cluster uses command version {enabled}, which release {release} cannot read",
                "Nothing was changed. Name newer programs with -programs, or restore a backup from before that switch");
        }
    }

    /// <summary>Whether programs that print this for <c>-version</c> are of an earlier release than this one.</summary>
    public static bool IsEarlier(string said) =>
        ReleaseOf(said) is { } release && release < ReleaseOf(ProgramVersion.Text);

    private static Version? ReleaseOf(string text) =>
        Release().Match(text) is { Success: true } match ? Version.Parse(match.Value) : null;

    [GeneratedRegex(@"[0-9]{1,4}\.[0-9]{1,4}(?=\.[0-9])")]
    private static partial Regex Release();
}
