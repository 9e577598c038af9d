namespace Chorus.Client.Cluster;

/// <summary>Keeps what a plan says of its servers' membership in step with what their leaders say.</summary>
/// <remarks>
/// A server counts as removed only if the cluster that no longer lists it once did. A restored cluster has another id
/// and begins with one member. If the tool took the other servers for removed ones, it would never start them.
/// </remarks>
internal static class Standings
{
    /// <summary>The plan with what follows from some observations; the same plan if nothing does.</summary>
    public static ClusterPlan Update(ClusterPlan plan, IReadOnlyList<Observation> seen)
    {
        if (!plan.HasFormed && seen.Any(one => one.ShowsLeader))
            plan = plan with { HasFormed = true };
        foreach (Observation[] group in seen.GroupBy(one => one.Process.Group, (_, same) => same.ToArray()))
        {
            if (group[0].Process.Group <= plan.JoinedGroups)
                plan = UpdateGroup(plan, group[0].Process.Group, group);
        }
        return plan;
    }

    private static ClusterPlan UpdateGroup(ClusterPlan plan, int group, Observation[] seen)
    {
        // A node that has founded a cluster by mistake does not speak for the servers of the known one.
        string known = plan.Groups[group].ClusterId;
        bool isKnownThere = known.Length > 0 && seen.Any(one => one.ClusterId == known);
        Observation? leader = seen
            .Where(one => one is { ShowsLeader: true, Status: not null } && (!isKnownThere || one.ClusterId == known))
            .MaxBy(one => one.Status!.Term);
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
            if (leader.Status!.Members.Any(one => one.Member.Id == server.Name))
                plan = plan.WithStanding(server, ServerStanding.Member);
            else if (plan.Find(server) is { Standing: ServerStanding.Member })
                plan = plan.WithStanding(server, ServerStanding.Outside);
        }
        return plan;
    }
}
