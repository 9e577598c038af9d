using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>
/// What the record says about its cluster: whom to follow, to whom to report, and whether the observer still belongs.
/// </summary>
internal sealed class RecorderMembership
{
    private readonly RecorderOptions _options;
    private IReadOnlyList<Member> _announced = [];
    private bool _hasCaughtUp;
    private bool _wasNamed;
    private long _namedMicros;

    /// <summary>Begins with what the disk held.</summary>
    public RecorderMembership(RecorderOptions options, IReadOnlyList<ConfigurationEntry> recovered, long nowMicros)
    {
        _options = options;
        Upstream = options.Upstream;
        Cycle = new UpstreamCycle(options.Id.Value, Upstream);
        _namedMicros = nowMicros;
        if (recovered.Count > 0)
            Latest = recovered[^1].Configuration;
        // Who was just taken in is named by a record that is still to come, even where the last one dropped it.
        _wasNamed = options.Members.Count > 0
            ? IsNamed(Latest)
            : recovered.Any(entry => IsNamed(entry.Configuration));
        if (recovered.Count == 0)
            Latest = new Configuration(options.KnownMembers.DistinctBy(member => member.Id));
        TakeMembers();
    }

    /// <summary>The newest configuration that is known.</summary>
    public Configuration Latest { get; private set; } = Configuration.Empty;

    /// <summary>The name that the upstream has in this cluster; empty if there is none.</summary>
    public string Upstream { get; private set; }

    /// <summary>Knows whether the named upstream copies from this Logger.</summary>
    public UpstreamCycle Cycle { get; private set; }

    /// <summary>Transfer addresses of all replicas, each of which may come to lead, and of the upstream.</summary>
    public IReadOnlyList<string> ReportAddresses { get; private set; } = [];

    /// <summary>
    /// Whom to follow. History names members that are long gone, so until the record has caught up those count too that
    /// the cluster has named itself.
    /// </summary>
    public IReadOnlyList<FollowSource> Sources =>
        FollowSources.Of(Members, _options.Id, Cycle.IsBrokenHere ? "" : Upstream);

    /// <summary>Names of the members among which it chooses.</summary>
    public IEnumerable<string> Names => Members.Select(member => member.Id.Value).Distinct();

    private IEnumerable<Member> Members =>
        _announced.Concat(_hasCaughtUp ? Latest.All : _options.Members.Concat(Latest.All));

    /// <summary>Takes the members that the cluster has just named. They count until the record names them.</summary>
    public void Announce(IReadOnlyList<Member> members)
    {
        _announced = [.. members.Where(member => !IsRecorded(member))];
        TakeMembers();
    }

    /// <summary>Takes a configuration that was recorded.</summary>
    /// <returns>Whether it can be read.</returns>
    public bool TryTake(ReadOnlySpan<byte> payload)
    {
        if (!ConfigurationCodec.TryDecode(payload, out Configuration? configuration, out _))
            return false;
        Latest = configuration;
        _wasNamed |= IsNamed(configuration);
        Announce(_announced);
        return true;
    }

    /// <summary>Notes whether the record has caught up.</summary>
    /// <param name="isLive">Whether the subscriber takes records as they are committed.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="isRemoved">Whether the cluster no longer names the observer.</param>
    /// <returns>Whether <see cref="Sources"/> have changed by this.</returns>
    public bool Judge(bool isLive, long nowMicros, out bool isRemoved)
    {
        if (!isLive || !_wasNamed || IsNamed(Latest))
            _namedMicros = nowMicros;
        isRemoved = nowMicros - _namedMicros >= _options.RemovalMicros;
        if (_hasCaughtUp || !isLive || !IsNamed(Latest))
            return false;
        _hasCaughtUp = true;
        TakeMembers();
        return true;
    }

    private void TakeMembers()
    {
        string upstream = _options.IsShard ? FindUpstreamInShard() : _options.Upstream;
        if (upstream != Upstream)
            Cycle = new UpstreamCycle(_options.Id.Value, upstream);
        Upstream = upstream;
        ReportAddresses = Addresses();
    }

    // Each Logger numbers the shards in the order in which it has found them, so the number need not be this one's.
    // An upstream that is a replica of another shard has no counterpart here.
    private string FindUpstreamInShard()
    {
        string prefix = $"{_options.Upstream}-";
        bool IsMeant(string name) => name == _options.Upstream
            || (name.StartsWith(prefix, StringComparison.Ordinal) && name[prefix.Length..].All(char.IsAsciiDigit));
        return Members.Where(member => member.Kind == MemberKind.Observer && member.Id != _options.Id)
            .Select(member => member.Id.Value).FirstOrDefault(IsMeant) ?? "";
    }

    private string[] Addresses() =>
    [
        .. Members
            .Where(member => member.Kind != MemberKind.Observer || member.Id.Value == Upstream)
            .Select(MemberAddresses.TransferOf).Where(address => address.Length > 0).Distinct(),
    ];

    private bool IsRecorded(Member member) => Latest.Find(member.Id) is { } known
        && MemberAddresses.FeedOf(known) == MemberAddresses.FeedOf(member)
        && MemberAddresses.TransferOf(known) == MemberAddresses.TransferOf(member);

    private bool IsNamed(Configuration configuration) =>
        configuration.Find(_options.Id) is { Kind: MemberKind.Observer } self
        && (self.Incarnation == _options.Incarnation || self.Incarnation == 0);
}
