using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Whom a node that is far behind asks next: the other voters and learners in turn, then the leader, which has enough
/// to do, and then observers. Who failed is asked again when all others have failed, too. Where those of one kind offer
/// snapshots instead of the log, and none of them keeps it, the newest is taken: the log behind it is the shortest.
/// </summary>
/// <remarks>
/// Observers come last because they keep the whole log, so that a replay from one grows with the age of the cluster,
/// and not with its state. The leader always has the log or a snapshot. It is asked at the latest
/// <see cref="LeaderWaitMicros"/> after the first source failed, and as long after each of its own failures, however
/// many members are dead.
/// </remarks>
internal sealed class CatchUpSources(ReplicaOptions options, RaftNode node, PeerLink link)
{
    /// <summary>How long others may fail, one after the other, before it is the leader's turn.</summary>
    internal const long LeaderWaitMicros = 5_000_000;

    private const int Ranks = 3;

    // When all have failed; doubles each time.
    private const long PauseMicros = 500_000;
    private const long PauseMicrosMax = 4_000_000;

    // Only while nobody fails: otherwise the first would be asked again before the last had its turn.
    private const long ForgetMicros = 30_000_000;

    private readonly Dictionary<string, long> _failed = [];
    private readonly Dictionary<string, LogIndex> _offers = [];
    private ulong _turn = options.Seed;
    private long _pause = PauseMicros;
    private long _pausedUntil;
    private long? _failingSince;
    private long _leaderAskedAt;

    /// <summary>Finds the present members when the leader is not where this node expects it; null: never.</summary>
    public SourceInquiry? Inquiry { get; init; }

    private SourcePurpose Purpose => options.PrefersReplay ? SourcePurpose.Replay : SourcePurpose.CatchUp;

    private int LeaderRank => SourceOrder.RankOf(Purpose, new(IsLogger: false, IsLeader: true));

    private IEnumerable<CatchUpSource> Members => Inquiry?.Members ?? node.Configuration.All.Select(
        member => new CatchUpSource(member.Id, member.Kind == MemberKind.Observer, MemberAddresses.TransferOf(member)));

    private string LeaderAddress
    {
        get
        {
            if (node.Leader.IsNone)
                return "";
            CatchUpSource? told = Inquiry?.Members?.FirstOrDefault(member => member.Id == node.Leader);
            return told?.TransferAddress ?? link.TransferAddressOf(node.Leader);
        }
    }

    /// <summary>
    /// Transfer address of the next source that has not offered a snapshot instead; empty when nobody can be asked now.
    /// </summary>
    public string Next(long nowMicros)
    {
        ForgetOldFailures(nowMicros);
        string[][] ranks = [.. Enumerable.Range(0, Ranks).Select(rank => Addresses(rank))];
        _turn++;
        if (IsLeaderDue(nowMicros) && ranks[LeaderRank] is [string leader, ..])
            return _offers.Count > 0 ? "" : AskLeader(leader, nowMicros);
        if (nowMicros < _pausedUntil)
            return "";
        for (int rank = 0; rank < Ranks; rank++)
        {
            string[] addresses = ranks[rank];
            for (ulong i = 0; i < (ulong)addresses.Length; i++)
            {
                string address = addresses[(_turn + i) % (ulong)addresses.Length];
                if (!_offers.ContainsKey(address) && !_failed.ContainsKey(address))
                    return rank == LeaderRank ? AskLeader(address, nowMicros) : address;
            }
            // Those who come next may keep a log that is far longer than a snapshot and what is behind it.
            if (_offers.Count > 0)
                return "";
        }
        _failed.Clear();
        _pausedUntil = nowMicros + _pause;
        _pause = Math.Min(_pause * 2, PauseMicrosMax);
        return "";
    }

    /// <summary>A source brought nothing: the others come first.</summary>
    public void Failed(string address, long nowMicros)
    {
        // As many names as a cluster can have members; who came and went is forgotten.
        if (_failed.Count > Configuration.MembersMax)
            _failed.Clear();
        _failed[address] = nowMicros;
        _failingSince ??= nowMicros;
        if (node.Leader.IsNone || address != LeaderAddress)
            return;
        // A leader that takes long to fail would otherwise be due again at once, and no observer would get a turn.
        _leaderAskedAt = nowMicros;
        Inquiry?.Ask();
    }

    /// <summary>A source brought records.</summary>
    public void Succeeded(string address)
    {
        _failed.Remove(address);
        _pause = PauseMicros;
        End();
    }

    /// <summary>A source no longer keeps what is missing here, and has a snapshot instead.</summary>
    public void Offered(string address, LogIndex snapshot) => _offers[address] = snapshot;

    /// <summary>The replica has caught up, so the next search asks its sources in the usual order again.</summary>
    public void End()
    {
        _offers.Clear();
        _failingSince = null;
    }

    /// <summary>Takes up the newest snapshot that was offered; all offers are gone then.</summary>
    /// <returns>Its source; empty where nobody has offered one.</returns>
    public string TakeNewest()
    {
        string newest = _offers.Count == 0 ? "" : _offers.MaxBy(offer => (offer.Value.Value, offer.Key)).Key;
        _offers.Clear();
        return newest;
    }

    private bool IsLeaderDue(long nowMicros) =>
        _failingSince is { } since && nowMicros - Math.Max(since, _leaderAskedAt) >= LeaderWaitMicros;

    private string AskLeader(string address, long nowMicros)
    {
        _leaderAskedAt = nowMicros;
        return address;
    }

    private void ForgetOldFailures(long nowMicros)
    {
        if (_failingSince is not null)
            return;
        foreach ((string address, long at) in _failed)
        {
            if (nowMicros - at >= ForgetMicros)
                _failed.Remove(address);
        }
    }

    private string[] Addresses(int rank)
    {
        List<string> addresses = [];
        foreach (CatchUpSource member in Members)
        {
            int own = member.Id == node.Leader ? LeaderRank : SourceOrder.RankOf(Purpose, new(member.IsObserver));
            string address = own == rank && member.Id != options.Id ? member.TransferAddress : "";
            if (address.Length > 0)
                addresses.Add(address);
        }
        // A node that has just joined knows its leader before any configuration that names it. And the leader may
        // have moved, or have been replaced, in the entries that are missing here.
        if (rank == LeaderRank && LeaderAddress is { Length: > 0 } leader && !addresses.Contains(leader))
            addresses.Insert(0, leader);
        if (node.Configuration.Members.Count == 0)
            addresses.AddRange(options.KnownSources.Where(known => known != LeaderAddress && RankOf(known) == rank));
        return [.. addresses];
    }

    private int RankOf(string knownSource) =>
        SourceOrder.RankOf(Purpose, new(options.KnownObservers.Contains(knownSource) && !options.PrefersReplay));
}
