using System.Text;
using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>Hides the topics in a status that a caller's prefix limit excludes.</summary>
internal static class VisibleTopics
{
    /// <summary>The status as a caller may see it. Totals stay.</summary>
    /// <param name="status">Not changed.</param>
    /// <param name="caller">Null without authentication.</param>
    public static Status For(Status status, Principal? caller)
    {
        if (caller is not { IsLimited: true } || status.Topics.IsEmpty)
            return status;
        TopicSummary all = TopicSummary.Parser.ParseFrom(status.Topics), visible = all.Clone();
        visible.Largest.Clear();
        visible.Largest.Add(all.Largest.Where(topic => caller.Covers(Encoding.UTF8.GetBytes(topic.Name))));
        visible.Lags.Clear();
        visible.Lags.Add(all.Lags.Where(lag => caller.Covers(Encoding.UTF8.GetBytes(lag.Topic))));
        return new Status(status) { Topics = visible.ToByteString() };
    }
}
