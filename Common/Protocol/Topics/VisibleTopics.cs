using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>Hides the topics in a status that a caller's prefix limit excludes.</summary>
internal static class VisibleTopics
{
    /// <summary>Replaces a text that may name any topic.</summary>
    public const string HiddenText = "the details may name a topic";

    /// <summary>Replaces the cure that belongs to such a text.</summary>
    public const string HiddenCure = "Use a token or key without a prefix limit to see them";

    /// <summary>Whether findings with this code quote a text that may name any topic.</summary>
    public static bool MayNameAnyTopic(string code) => code is "limit_reached" or "bucket_impaired" or "messages_lost"
        or "transaction_old" or "transaction_timed_out" or "transaction_too_large";

    /// <summary>Whether a caller with a prefix limit gets a finding without its words.</summary>
    public static bool HidesFinding(string code, string topic, Principal caller) =>
        MayNameAnyTopic(code) || (topic.Length > 0 && !Covers(caller, topic));

    /// <summary>Replaces the message of a finding about a node, or about a cluster if the node is empty.</summary>
    public static string HiddenMessage(string node) => node.Length > 0 ? $"{node}: {HiddenText}" : HiddenText;

    /// <summary>The status as a caller may see it. Totals stay, and so do the codes of findings.</summary>
    /// <param name="status">Not changed.</param>
    /// <param name="caller">Null without authentication.</param>
    public static Status For(Status status, Principal? caller)
    {
        if (caller?.Has(Rights.Read) == false)
            status = WithoutKeys(status);
        if (caller is not { IsLimited: true })
            return status;
        var visible = new Status(status)
        {
            Topics = TopicsFor(status.Topics, caller),
            Findings = FindingsFor(status.Findings, caller),
        };
        if (visible.ReachedLimits.Count > 0)
        {
            visible.ReachedLimits.Clear();
            visible.ReachedLimits[$"a limit was reached; {HiddenText}"] = HiddenCure;
        }
        return visible;
    }

    /// <summary>The status without the keys of messages, for those who may not read them.</summary>
    public static Status WithoutKeys(Status status)
    {
        TopicSummary summary = TopicSummary.Parser.ParseFrom(status.Topics);
        ConsumerLag[] queues = [.. summary.Lags.Where(lag => lag.Jobs?.ByKey is not null)];
        if (queues.Length == 0)
            return status;
        foreach (ConsumerLag queue in queues)
        {
            foreach (HoldingJob holder in queue.Jobs.ByKey.Holders)
                holder.Key = "";
            foreach (KeyBacklog backlog in queue.Jobs.ByKey.Longest.Concat(queue.Jobs.ByKey.Paused))
                backlog.Key = "";
            foreach (ConsumerTrouble limit in queue.Progress?.Limits ?? [])
                limit.Key = "";
            queue.Progress?.HeldKey = "";
        }
        return new Status(status) { Topics = summary.ToByteString() };
    }

    /// <summary>As <see cref="For(Status, Principal?)"/>, for what a Logger says about itself.</summary>
    public static LogDescription? For(LogDescription? description, Principal? caller)
    {
        if (caller is not { IsLimited: true } || description?.Following is not { } following)
            return description;
        LogDescription visible = description.Clone();
        visible.Following.Notice = following.Notice.Length > 0 ? HiddenText : "";
        visible.Following.Findings = FindingsFor(following.Findings, caller);
        return visible;
    }

    private static ByteString TopicsFor(ByteString summary, Principal caller)
    {
        TopicSummary all = TopicSummary.Parser.ParseFrom(summary), visible = all.Clone();
        visible.Largest.Clear();
        visible.Largest.Add(all.Largest.Where(topic => Covers(caller, topic.Name)));
        visible.TimerTopics.Clear();
        visible.TimerTopics.Add(all.TimerTopics.Where(timers => Covers(caller, timers.Topic)));
        visible.Lags.Clear();
        visible.Lags.Add(all.Lags.Where(lag => Covers(caller, lag.Topic)));
        visible.Transactions?.OldestOpen?.TransactionalId = "";
        visible.Transactions?.LastTimeout?.TransactionalId = "";
        visible.Transactions?.LastRefusal?.TransactionalId = "";
        visible.Transactions?.LastRefusal?.Cause = HiddenText;
        return visible.ToByteString();
    }

    private static ByteString FindingsFor(ByteString findings, Principal caller)
    {
        FindingList list = FindingList.Parser.ParseFrom(findings);
        foreach (ListedFinding finding in list.Findings)
        {
            if (HidesFinding(finding.Code, finding.Topic, caller))
                (finding.Message, finding.Cure, finding.Topic) = (HiddenMessage(finding.Node), HiddenCure, "");
        }
        return list.ToByteString();
    }

    private static bool Covers(Principal caller, string topic) => caller.Has(Rights.Status, Resource.Topic(topic));
}
