namespace Chorus.Common.Protocol;

/// <summary>Only what a client needs to find the leader. It asks for that often, also on a slow link.</summary>
internal static class BriefStatus
{
    public static Status Of(Status full)
    {
        var brief = new Status
        {
            Id = full.Id,
            ClusterId = full.ClusterId,
            Ancestors = full.Ancestors,
            Role = full.Role,
            Term = full.Term,
            Leader = full.Leader,
            Relays = full.Relays,
            Shards = full.Shards,
            DiskHangs = full.DiskHangs,
            CommitsHang = full.CommitsHang,
            SlowFlushMicros = full.SlowFlushMicros,
        };
        brief.Members.AddRange(full.Members.Select(one => new MemberStatus
        {
            Member = new() { Id = one.Member.Id, ClientAddress = one.Member.ClientAddress },
        }));
        return brief;
    }
}
