namespace Chorus.Client.Cluster;

/// <summary>Keeps what a plan says of its servers' membership in step with what their leaders say.</summary>
/// <remarks>
/// A server counts as removed only if the cluster that no longer lists it once did. A restored cluster has another id
/// and begins with one member. If the tool took the other servers for removed ones, it would never start them. But
/// another id may also be that of a node which has lost its data for a while, so only a command that changes the
/// servers takes that cluster for the plan's.
/// </remarks>
internal static class Standings
{
    /// <summary>The plan with what follows from some observations; the same plan if nothing does.</summary>
    /// <param name="plan">The plan.</param>
    /// <param name="seen">The observations.</param>
    /// <param name="adoptsOther">Whether a cluster with another id becomes the plan's.</param>
    public static ClusterPlan Update(ClusterPlan plan, IReadOnlyList<Observation> seen, bool adoptsOther = true)
    {
        if (!plan.HasFormed && seen.Any(one => one.ShowsLeader))
            plan = plan with { HasFormed = true };
        foreach (Observation[] group in seen.GroupBy(one => one.Process.Group, (_, same) => same.ToArray()))
        {
            if (group[0].Process.Group <= plan.JoinedGroups)
                plan = UpdateGroup(plan, group[0].Process.Group, group, adoptsOther);
        }
        return plan;
    }

    private static ClusterPlan UpdateGroup(ClusterPlan plan, int group, Observation[] seen, bool adoptsOther)
    {
        // A node that has founded a cluster by mistake does not speak for the servers of the known one.
        string known = plan.Groups[group].ClusterId;
        bool needsKnown = known.Length > 0 && (!adoptsOther || seen.Any(one => one.ClusterId == known));
        Observation? leader = seen
            .Where(one => one.Leader is not null && (!needsKnown || one.ClusterId == known))
            .MaxBy(one => one.Leader!.Term);
        if (leader is null)
            return plan;

        if (leader.ClusterId != known)
        {
            // A plan from before 0.11.0 has no id, and keeps its standings for the cluster that it finds.
            plan = known.Length == 0
                ? plan.WithGroup(group, plan.Groups[group] with { ClusterId = leader.ClusterId })
                : plan.WithOtherCluster(group, leader.ClusterId);
        }
        foreach (ServerProcess server in seen.Select(one => one.Process))
        {
            if (leader.Leader!.Members.Any(one => one.Member.Id == server.Name))
                plan = plan.WithStanding(server, ServerStanding.Member);
            else if (plan.Find(server) is { Standing: ServerStanding.Member })
                plan = plan.WithStanding(server, ServerStanding.Outside);
        }
        return plan;
    }
}
