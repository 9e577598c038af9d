using System.ComponentModel;
using System.Globalization;

namespace Chorus.Common.Overview;

/// <summary>How a cluster is, for somebody who sees it for the first time.</summary>
/// <param name="Kind"><c>good</c>, <c>warn</c> while it works but somebody should act, or <c>bad</c>.</param>
/// <param name="Text">How it is, in a sentence.</param>
/// <param name="Detail">What that means, or what to do; empty: nothing.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record PictureSummary(string Kind, string Text, string Detail)
{
    /// <summary>Sums a picture up.</summary>
    internal static PictureSummary Of(ClusterPicture picture)
    {
        PictureNode[] voters = [.. picture.Nodes.Where(node => node.Kind == "voter")];
        PictureNode[] silent = [.. voters.Where(node => !node.Answers)];
        int answering = voters.Length - silent.Length;
        int majority = (voters.Length / 2) + 1;
        if (voters.Length == 0)
            return new("bad", "No member of the cluster is known yet.", "A Logger learns them when it joins.");
        if (picture.CommitsHang)
            return OfHangingCommits(voters);
        if (answering >= majority && voters.Any(node => node.Unheard.Count > 0))
            return OfBrokenNetwork(picture.Leader, voters);
        if (picture.Leader.Length == 0)
        {
            return answering < majority
                ? new("bad", Say($"Writes are blocked: {answering} of {voters.Length} voters answer."),
                    Say($"{majority} are needed. Start {Names(silent)} again."))
                : new("bad", "There is no leader.",
                    "The voters are electing a leader, which takes about a second. Writes wait until then.");
        }
        if (silent.Length > 0)
        {
            int spare = answering - majority;
            return new(
                "warn", $"{picture.Leader} leads. {Names(silent)} {(silent.Length == 1 ? "does" : "do")} not answer.",
                spare <= 0
                    ? $"The cluster works, but one more failure stops it: start {Names(silent)} again."
                    : Say($"The cluster works, and can tolerate {spare} more. Start {Names(silent)} again."));
        }
        if (picture.Nodes.FirstOrDefault(node => node.Trouble.Length > 0) is { } ill)
            return new("warn", $"{picture.Leader} leads. {ill.Id} needs attention.", $"{ill.Id}: {ill.Trouble}");
        return voters.Length == 1
            ? new("good", $"{picture.Leader} leads alone.", "With one voter, any failure stops the cluster.")
            : new("good", Say($"{picture.Leader} leads, and all {voters.Length} voters answer."),
                voters.Length == majority
                    ? "Any failure stops the cluster: add a third voter."
                    : Say($"The cluster can tolerate the failure of {Count(voters.Length - majority)}."));
    }

    private static PictureSummary OfHangingCommits(PictureNode[] voters)
    {
        string causes = string.Concat(voters.Select(node =>
            !node.Answers ? $"{node.Id} does not answer. "
            : node.Trouble.Length > 0 ? $"{node.Id}: {node.Trouble}. "
            : ""));
        return new("bad", "Writes are blocked: no majority stores them.", $"{causes}See Client doctor.");
    }

    private static PictureSummary OfBrokenNetwork(string leader, PictureNode[] voters)
    {
        string detail = string.Concat(voters.Select(node =>
            !node.Answers ? $"{node.Id} does not answer. "
            : node.Unheard.Count > 0 ? $"{node.Id} does not hear from {string.Join(", ", node.Unheard)}. "
            : "")) + "Check the network between them.";
        return leader.Length == 0
            ? new("bad", "No leader: the voters cannot reach each other.", detail)
            : new("warn", $"{leader} leads, but not all voters can reach each other.", detail);
    }

    private static string Names(PictureNode[] nodes) => string.Join(" and ", nodes.Select(node => node.Id));

    private static string Count(int voters) => voters switch
    {
        0 => "no voter",
        1 => "one voter",
        _ => Say($"{voters} voters"),
    };

    private static string Say(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);
}
