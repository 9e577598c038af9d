using System.Text.RegularExpressions;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Bucket;

/// <summary>
/// The AWS variables, and the profiles in the config and credentials files. The library's own parser fails at a comment
/// after a section's name, keeps quotes and comments in keys, and quotes secrets in its errors.
/// </summary>
internal sealed partial class AwsSettings
{
    public const string ConfigVariable = "AWS_CONFIG_FILE";
    public const string CredentialsVariable = "AWS_SHARED_CREDENTIALS_FILE";
    public const string ProcessKey = "credential_process";

    private const string DefaultProfile = "default";

    private readonly Func<string, string?> _variable;
    private readonly Dictionary<string, Dictionary<string, string>> _config = [];
    private readonly Dictionary<string, Dictionary<string, string>> _credentials = [];

    // The first malformed line of each section; under "", the first outside any.
    private readonly Dictionary<string, string> _malformed = [];

    /// <summary>Reads the files. A malformed line is an error only where the key may depend on it.</summary>
    public AwsSettings(Func<string, string?> variable)
    {
        _variable = variable;
        Profile = Variable("AWS_PROFILE") ?? Variable("AWS_DEFAULT_PROFILE") ?? DefaultProfile;
        string config = Read(ConfigVariable, "config", _config);
        Files = $"{config} or {Read(CredentialsVariable, "credentials", _credentials)}";
    }

    /// <summary>The name of the chosen profile.</summary>
    public string Profile { get; }

    /// <summary>Names the files, and says if one could not be read.</summary>
    public string Files { get; }

    /// <summary>The region for which requests are signed.</summary>
    public string Region => Variable("AWS_REGION") ?? Variable("AWS_DEFAULT_REGION") ?? Of("region") ?? "us-east-1";

    /// <summary>A variable; null if it is missing or empty.</summary>
    public string? Variable(string name) => _variable(name)?.Trim() is { Length: > 0 } value ? value : null;

    /// <summary>A setting of the chosen profile; a nested one is named like <c>s3.addressing_style</c>.</summary>
    public string? Of(string key) => Of(Profile, key);

    /// <summary>A setting of any section. The credentials file comes first.</summary>
    public string? Of(string section, string key) => OfCredentialsFile(section, key) ?? OfConfigFile(section, key);

    public string? OfCredentialsFile(string section, string key) =>
        _credentials.GetValueOrDefault(section)?.GetValueOrDefault(key);

    public string? OfConfigFile(string section, string key) =>
        _config.GetValueOrDefault(section)?.GetValueOrDefault(key);

    /// <summary>The server of a service, and the setting that names it; null if none does.</summary>
    public (string Source, string Url)? EndpointOf(string service)
    {
        string? ignores = Variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS") ?? Of("ignore_configured_endpoint_urls");
        if ("true".Equals(ignores, StringComparison.OrdinalIgnoreCase))
            return null;
        foreach (string name in (string[])[$"AWS_ENDPOINT_URL_{service.ToUpperInvariant()}", "AWS_ENDPOINT_URL"])
        {
            if (Variable(name) is { } given)
                return (name, given);
        }
        string? url = Of($"services {Of("services")}", $"{service}.endpoint_url")
            ?? Of($"{service}.endpoint_url") ?? Of("endpoint_url");
        return url is null ? null : ($"endpoint_url in {Files}", url);
    }

    /// <summary>A setting of the chosen profile, and of those from which it assumes its role.</summary>
    public IEnumerable<string?> AlongRoles(string key)
    {
        HashSet<string> seen = [];
        for (string? name = Profile; name is not null && seen.Add(name); name = Of(name, "source_profile"))
            yield return Of(name, key);
    }

    /// <summary>Refuses a variable that names a profile which neither file has.</summary>
    public void CheckProfileExists()
    {
        if (Profile == DefaultProfile || _config.ContainsKey(Profile) || _credentials.ContainsKey(Profile))
            return;
        string variable = Variable("AWS_PROFILE") is null ? "AWS_DEFAULT_PROFILE" : "AWS_PROFILE";
        throw ErrorIn("") ?? ChorusException.Usage(
            $"{variable} names the profile {Profile}, which is not in {Files}", $"Correct {variable}, or unset it");
    }

    /// <summary>Refuses a malformed line in the chosen profile, or in one from which it assumes its role.</summary>
    public void CheckProfileLines()
    {
        foreach (string name in AlongRoles("source_profile").OfType<string>().Prepend(Profile))
        {
            if (ErrorIn(name) is { } error)
                throw error;
        }
    }

    /// <summary>The error for a malformed line of a section, or with "" outside any; null if there is none.</summary>
    public ChorusException? ErrorIn(string section) => _malformed.TryGetValue(section, out string? place)
        ? ChorusException.Usage(
            $"{place} is neither a [profile] nor a setting under one",
            "Write name = value under a line such as [default], or begin a comment with #")
        : null;

    [GeneratedRegex("""^\[\s*(profile\s+)?["']?(?<name>[^\]]*?)["']?\s*\]\s*([#;].*)?$""")]
    private static partial Regex SectionLine();

    [GeneratedRegex(@"^(?<key>[\w.-]+)\s*[=:](?<value>.*)$")]
    private static partial Regex SettingLine();

    [GeneratedRegex(@"\s[#;].*$")]
    private static partial Regex Comment();

    // Whatever precedes a comment, where quotes and backslashes protect a # or a ; as in the shell.
    [GeneratedRegex(@"^(?>""(\\.|[^""\\])*""|'[^']*'|\\.|(?!\s[#;]).)*")]
    private static partial Regex Command();

    [GeneratedRegex("""^\s*(["'])(?<text>.*?)\1\s*([#;].*)?$""")]
    private static partial Regex Quoted();

    private string Read(string variable, string usualName, Dictionary<string, Dictionary<string, string>> sections)
    {
        string home = Variable("HOME") ?? Variable("USERPROFILE") ?? "";
        string path = Variable(variable) ?? Path.Combine(home, ".aws", usualName);
        if (path.StartsWith("~/", StringComparison.Ordinal))
            path = Path.Combine(home, path[2..]);
        try
        {
            if (File.Exists(path))
                Parse(path, UserText.Read(path), sections);
            return path;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return $"{path} (which cannot be read: {error.Message.TrimEnd('.')})";
        }
    }

    private void Parse(string path, string text, Dictionary<string, Dictionary<string, string>> sections)
    {
        string section = "";
        (string Key, int Indent)? parent = null;
        foreach ((int number, string indented) in text.Split('\n').Index())
        {
            string line = indented.Trim();
            if (line is "" or ['#' or ';', ..])
                continue;
            if (SectionLine().Match(line) is { Success: true } header)
            {
                section = header.Groups["name"].Value;
                sections.TryAdd(section, []);
                parent = null;
                continue;
            }
            // What follows a malformed header must not go to the profile before it.
            if (line[0] == '[')
                section = "";
            // The error leaves the line out, since it may hold a secret.
            if (section.Length == 0 || SettingLine().Match(line) is not { Success: true } setting)
            {
                _malformed.TryAdd(section, $"line {number + 1} of {path}");
                continue;
            }
            string key = setting.Groups["key"].Value.ToLowerInvariant();
            string value = ValueOf(key, setting.Groups["value"].Value);
            int indent = indented.Length - indented.TrimStart().Length;
            if (indent > parent?.Indent)
                key = $"{parent.Value.Key}.{key}";
            else
                parent = value.Length == 0 ? (key, indent) : null;
            if (value.Length > 0)
                sections[section][key] = value;
        }
    }

    private static string ValueOf(string key, string text)
    {
        // The quotes of a command belong to it.
        if (key == ProcessKey)
            return Command().Match(text.TrimStart()).Value.Trim();
        return Quoted().Match(text) is { Success: true } quoted
            ? quoted.Groups["text"].Value
            : Comment().Replace(text.TrimStart(), "").Trim();
    }
}
