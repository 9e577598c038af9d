using System.CommandLine;

namespace Chorus.Common.Hosting;

/// <summary><c>-http-origin</c>: the sites whose pages may use the messages of this server.</summary>
internal sealed class OriginFlag
{
    public FlagOption<IReadOnlyList<string>> Option { get; } = Flag.List(
        "http-origin", "URL",
        "let pages of this origin, such as https://shop.example, use /topic/NAME/messages at -http; may be repeated",
        Parse);

    /// <summary>Accepts an origin only as browsers send it, because it is compared exactly.</summary>
    /// <exception cref="ChorusException">No browser sends this, or any page could.</exception>
    public static string Parse(string text)
    {
        const string Example = "as in https://shop.example or http://localhost:3000";
        if (text == "null" || text.Contains('*', StringComparison.Ordinal))
        {
            throw ChorusException.Usage(
                $"-http-origin: '{text}' would admit pages that you do not know", $"Name each origin, {Example}");
        }
        if (!Uri.TryCreate(text, UriKind.Absolute, out Uri? url) || url.Host.Length == 0 || url.IsFile)
        {
            throw ChorusException.Usage(
                $"-http-origin: '{text}' is not an origin", $"Write the scheme and the host, {Example}");
        }
        string host = url.HostNameType == UriHostNameType.IPv6 ? url.Host : url.IdnHost;
        string origin = url.IsDefaultPort ? $"{url.Scheme}://{host}" : $"{url.Scheme}://{host}:{url.Port}";
        return text == origin ? origin : throw ChorusException.Usage(
            $"-http-origin: browsers do not send an origin in the form '{text}'", $"Write {origin}");
    }

    /// <exception cref="ChorusException">It is given without <c>-http</c>.</exception>
    public IReadOnlyList<string> Read(ParseResult parsed, HostEndpoint? http)
    {
        IReadOnlyList<string> origins = parsed.GetValue(Option) ?? [];
        return origins.Count == 0 || http is not null ? origins : throw ChorusException.Usage(
            "-http-origin needs -http", "Add -http with an address, or leave -http-origin out");
    }
}
