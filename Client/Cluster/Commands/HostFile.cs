using System.Net;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Reads a list of machines: on each line a destination for ssh, then optionally an address.</summary>
internal static partial class HostFile
{
    private const int TitleLinesMax = 2;
    private const string HostTitle = "((ssh[ _-]?)?host(s|[ _-]?name)?|machine|server|name)";
    private const string AddressTitle = "(ip[ _-]?address|ip|address)";
    private const string Form = "Write one machine on each line: HOST or USER@HOST, then its address if that differs";

    /// <summary>Reads the file that a flag names, relative to a folder.</summary>
    public static List<ClusterHost> Read(string name, string folder, Action<string> warn) =>
        Parse(SettingsFile.Read(Path.GetFullPath(name, folder)), name, warn);

    /// <summary>Reads the value of a flag, which is one such line.</summary>
    public static ClusterHost ParseOne(string line, string flag, Action<string> warn) =>
        Parse(line.ReplaceLineEndings(" "), flag, warn)[0];

    /// <summary>Reads the text of a file.</summary>
    /// <param name="text">The content.</param>
    /// <param name="name">The file, for messages.</param>
    /// <param name="warn">Is told about words that are ignored.</param>
    public static List<ClusterHost> Parse(string text, string name, Action<string> warn)
    {
        (int Number, string Text, string[] Fields)[] lines =
        [
            .. from line in text.ReplaceLineEndings("\n").Split('\n').Index()
               let content = Ignored().Replace(line.Item, "").Trim()
               let fields = Field().Matches(content).Select(match => match.Value).ToArray()
               where fields.Length > 0 && !IsGroup(content)
               select (line.Index + 1, content, fields),
        ];
        int header = lines.Take(TitleLinesMax + 1).ToList()
            .FindIndex(line => Header().IsMatch(string.Join(' ', line.Fields)));
        foreach ((int number, string title, _) in lines.Take(header))
            warn($"{name}:{number}: ignoring '{title}' above the names of the columns");
        bool isAddressFirst = header >= 0
            && Header().Match(string.Join(' ', lines[header].Fields)).Groups["reversed"].Success;
        lines = lines[(header + 1)..];
        if (header < 0 && lines is [var only] && IsList(only.Text, only.Fields))
            throw ChorusException.Usage($"{name}:{only.Number}: '{only.Text}' may be several machines", Form);
        if (lines.Length == 0)
            throw ChorusException.Usage($"{name} lists no machines", Form);
        List<ClusterHost> hosts = [];
        foreach ((int number, _, string[] fields) in lines)
        {
            if (isAddressFirst && fields.Length > 1)
                (fields[0], fields[1]) = (fields[1], fields[0]);
            hosts.Add(HostOf(fields, $"{name}:{number}"));
            if (fields.Length > 2)
                warn($"{name}:{number}: ignoring '{string.Join(' ', fields[2..])}' after the host and its address");
        }
        return hosts;
    }

    private static ClusterHost HostOf(string[] fields, string place)
    {
        string host = fields[0];
        if (!ClusterHost.IsPlain(host))
            throw ChorusException.Usage($"{place}: '{host}' is not a machine", Form);
        string address = fields.Length > 1 ? fields[1]
            : host.StartsWith("ssh://", StringComparison.Ordinal) && Uri.TryCreate(host, UriKind.Absolute, out Uri? uri)
                ? uri.Host
                : host[(host.LastIndexOf('@') + 1)..];
        if (address is ['[', .. var inner, ']'])
            address = inner;
        // The parser of addresses also takes a single number, such as a port or a count.
        if (Uri.CheckHostName(address) != UriHostNameType.Unknown && !address.All(char.IsAsciiDigit)
            && !address.Contains(']'))
            return new ClusterHost(host, address);
        bool hasPort = fields.Length == 1 && HostEndpoint.TryParse(address, out _, out _);
        throw ChorusException.Usage(
            $"{place}: '{address}' is not a host name or an IP address",
            hasPort ? $"Write ssh://{host} for another port of ssh; -port sets the ports of the nodes" : Form);
    }

    // The heading of a group in an inventory, such as [servers].
    private static bool IsGroup(string line) =>
        line is ['[', .. var inner, ']'] && !inner.Contains(']') && !IPAddress.TryParse(inner, out _);

    private static bool IsList(string line, string[] fields) =>
        fields.Length > 2 || (fields.Length == 2 && line.AsSpan().ContainsAny(',', ';'));

    // Comments, and the invisible characters that editors and web pages add.
    [GeneratedRegex(@"(#|^\s*;\s*\w|^\s*//|^sep=).*|[\p{Cf}\x1A]")]
    private static partial Regex Ignored();

    [GeneratedRegex("""[^\s,;|"'\u201C\u201D\u2018\u2019]+""")]
    private static partial Regex Field();

    [GeneratedRegex(
        $"^({HostTitle} {AddressTitle}|(?<reversed>{AddressTitle} {HostTitle}))( |$)|^(host(s|name)|{AddressTitle})$",
        RegexOptions.IgnoreCase)]
    private static partial Regex Header();
}
