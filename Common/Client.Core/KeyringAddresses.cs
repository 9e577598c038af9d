using System.Text.Json;
using Chorus.Common.Messaging;

namespace Chorus.Common.Client;

/// <summary>Reads <c>addresses.json</c>, by which the keyring of an application names its cluster.</summary>
internal static class KeyringAddresses
{
    /// <summary>The list with the servers of the first group, which only the file of a sharded store has.</summary>
    public const string FirstGroup = "first_group";

    private const string Servers = "servers";
    private const string FileName = "addresses.json";
    private const int FileBytesMax = 1 << 20;

    private const string Cure = "Copy the whole folder that Client cluster admit wrote, or write the file by hand, "
        + """as in {"servers": ["alpha:11000", "beta:11000"]}""";

    public static bool ExistIn(string folder) => File.Exists(Path.Combine(folder, FileName));

    /// <summary>The client addresses of the servers; at least one.</summary>
    /// <exception cref="KeyringException">The file is missing or invalid.</exception>
    public static IReadOnlyList<string> ReadServers(string folder) => Read(folder, Servers);

    /// <summary>The same for a request about members, which concerns one group of a sharded store.</summary>
    /// <exception cref="KeyringException">The file is missing or invalid.</exception>
    public static IReadOnlyList<string> ReadFirstGroup(string folder) => Read(folder, FirstGroup);

    private static List<string> Read(string folder, string name)
    {
        string path = Path.Combine(folder, FileName);
        try
        {
            using var document = JsonDocument.Parse(UserText.Read(path, FileBytesMax));
            JsonElement root = document.RootElement;
            bool hasList = root.ValueKind == JsonValueKind.Object && root.TryGetProperty(name, out _);
            return ServersOf(root, hasList ? name : Servers, path);
        }
        catch (JsonException error)
        {
            throw new KeyringException($"{path} is not valid JSON, at line {error.LineNumber + 1}", Cure);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or InvalidOperationException)
        {
            throw new KeyringException($"{path} cannot be read: {error.Message.TrimEnd('.')}", Cure);
        }
    }

    private static List<string> ServersOf(JsonElement root, string name, string path)
    {
        if (root.ValueKind != JsonValueKind.Object || !root.TryGetProperty(name, out JsonElement list)
            || list.ValueKind != JsonValueKind.Array || list.GetArrayLength() == 0)
            throw new KeyringException($"{path} has no list \"{name}\" with an address", Cure);
        List<string> servers = [];
        foreach (JsonElement item in list.EnumerateArray())
        {
            string address = item.ToString().Trim();
            if (!Endpoint.TryParse(address, out _, out string? error))
                throw new KeyringException($"{path} has an invalid address: {error.TrimEnd('.')}", Cure);
            servers.Add(address);
        }
        return servers;
    }
}
