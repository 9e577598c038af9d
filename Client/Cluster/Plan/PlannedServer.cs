using System.Globalization;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Where a server runs.</summary>
/// <param name="Process">The server.</param>
/// <param name="Host">Its machine; null for this one, and on Kubernetes.</param>
/// <param name="PortOffset">How far its ports lie above those of node0, or of log0.</param>
internal sealed record PlannedServer(ServerProcess Process, ClusterHost? Host, int PortOffset)
{
    public ServerStanding Standing { get; init; }
}

/// <summary>What the tool has last seen of a server's membership. The cluster decides it.</summary>
internal enum ServerStanding
{
    /// <summary>It was started, but no leader has listed it yet.</summary>
    Expected,

    Member,

    /// <summary>The leader has ceased to list it, or its launch is unfinished. Only <c>launch</c> starts it.</summary>
    Outside,
}

/// <summary>A machine of a host file.</summary>
/// <param name="Host">The destination for ssh.</param>
/// <param name="Address">Where peers and clients reach the machine.</param>
internal sealed record ClusterHost(string Host, string Address)
{
    /// <summary>Whether a word is no option to ssh, and no command to a shell.</summary>
    public static bool IsPlain(string word) => word is [not '-', ..] && !word.Contains("@-", StringComparison.Ordinal)
        && !word.Any(letter => char.IsControl(letter) || char.IsWhiteSpace(letter) || "`$;&|<>()'\"".Contains(letter));
}

/// <summary>A replica or a Logger of a plan. A Logger joins the first group, and finds the others.</summary>
internal readonly partial record struct ServerProcess(bool IsLogger, int Number, int Group = 0)
{
    /// <summary>Unique across groups, because they share one keyring.</summary>
    public string Name => $"{(Group > 0 ? $"{GroupPlan.NameOf(Group)}-" : "")}{(IsLogger ? "log" : "node")}{Number}";

    public static ServerProcess Node(int number, int group = 0) => new(false, number, group);

    public static ServerProcess Logger(int number) => new(true, number);

    /// <summary>Reads a <see cref="Name"/>; null if the text is none.</summary>
    public static ServerProcess? Parse(string name)
    {
        Match match = NameForm().Match(name);
        int NumberOf(string part) => int.Parse($"0{match.Groups[part].Value}", CultureInfo.InvariantCulture);
        return match.Success ? new(match.Groups["log"].Success, NumberOf("number"), NumberOf("group")) : null;
    }

    /// <summary>Whether a member is a server. In further groups, a Logger adds a number to its name.</summary>
    public bool IsMember(string ownName, string memberId)
    {
        int hyphen = memberId.LastIndexOf('-');
        bool isNumbered = hyphen > 0 && memberId[..hyphen] == ownName && memberId[(hyphen + 1)..].All(char.IsDigit);
        return memberId == ownName || (IsLogger && isNumbered);
    }

    [GeneratedRegex("^((g(?<group>[0-9]{1,2})-)?node|(?<log>log))(?<number>[0-9]{1,3})$")]
    private static partial Regex NameForm();
}

/// <summary>The ports of a process; null where it has none of that kind.</summary>
internal readonly record struct ServerPorts(
    int? Client, int Raft, int? Join, int Transfer, int Feed, int? Http, int? Kafka = null)
{
    public IEnumerable<int> All => new[] { Client, Raft, Join, Transfer, Feed, Http, Kafka }.OfType<int>();

    public static ServerPorts OfNode(int first, int? kafka) =>
        new(first, first + 1000, first + 2000, first + 3000, first + 5000, first + 7000, kafka);

    public static ServerPorts OfLogger(int first, int? kafka) =>
        new(null, first + 1500, null, first + 3500, first + 5500, first + 7500, kafka);
}

/// <summary>
/// What the Logger of one cluster, the owner, records of another, the guest. Both plans have it, so that each cluster's
/// commands work without the other's folder.
/// </summary>
/// <param name="Name">The Logger's name as a member of the guest.</param>
/// <param name="Logger">The owner's server.</param>
/// <param name="Host">Its machine.</param>
/// <param name="BasePort">What its ports are derived from, like the owner's <c>-port</c> for log0.</param>
internal sealed record GuestRecording(string Name, ServerProcess Logger, ClusterHost Host, int BasePort)
{
    /// <summary>0 if the guest has no Kafka ports.</summary>
    public int Kafka { get; init; }

    /// <summary>The join address of one of the guest's nodes.</summary>
    public string Join { get; init; } = "";

    /// <summary>The guest's own <c>-tls-cert</c>; empty if the tool makes its certificates.</summary>
    public string TlsCertificate { get; init; } = "";

    public string TlsKey { get; init; } = "";

    /// <summary>Where the launch folder of the other cluster was, for messages.</summary>
    public string OtherFolder { get; init; } = "";

    public ServerPorts Ports => ServerPorts.OfLogger(BasePort, Kafka > 0 ? Kafka : null);

    public string EndpointOf(int? port) => new HostEndpoint(Host.Address, port ?? 0).ToString();

    /// <summary>Whether a name can stand for a key, a folder and an item of a list.</summary>
    public static bool IsName(string name) => name.Length is > 0 and <= 60 && char.IsAsciiLetterOrDigit(name[0])
        && name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '_');
}
