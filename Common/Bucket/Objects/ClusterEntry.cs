using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Google.Protobuf;

namespace Chorus.Bucket;

/// <summary>
/// A cluster that has a folder in a bucket. The entries stand together, so that one request finds all.
/// </summary>
/// <param name="Id">The cluster.</param>
/// <param name="Group">Its name in a sharded store; empty if it has none.</param>
internal sealed record ClusterEntry(Guid Id, string Group = "")
{
    private const string Folder = "clusters/";
    private const string Header = "Chorus bucket, format 1\n";

    private string AncestorsKey => $"{Id}/{AncestorsFile.Name}";

    private string KeyringUsedKey => $"{Id}/{KeyringUsedFile.Name}";

    private string Key => Group.Length == 0 ? $"{Folder}{Id}" : $"{Folder}{Id}.{Group}";

    /// <summary>The clusters of a bucket, each once.</summary>
    public static List<ClusterEntry> List(IBucket root)
    {
        Dictionary<Guid, string> groups = [];
        foreach (ListedObject listed in root.List(Folder))
        {
            string[] words = listed.Key[Folder.Length..].Split('.', 2);
            if (!Guid.TryParseExact(words[0], "D", out Guid id))
                continue;
            if (words is [_, var group] && group.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'))
                groups[id] = group;
            else
                groups.TryAdd(id, "");
        }
        return [.. groups.Select(one => new ClusterEntry(one.Key, one.Value)).OrderBy(one => (one.Group, one.Id))];
    }

    /// <summary>Writes the entry, unless it exists.</summary>
    /// <param name="root">The bucket.</param>
    /// <param name="stateBase">What the state machine held before the first record.</param>
    /// <exception cref="ChorusException">A newer version has written it.</exception>
    public void Register(IBucket root, string stateBase)
    {
        byte[] content = Encoding.UTF8.GetBytes($"{Header}{stateBase}\n");
        byte[]? found = root.Get(Key);
        // What an interrupted put has left is written again.
        if (found is null || (found.Length < content.Length && content.AsSpan().StartsWith(found)))
            root.PutVerified(Key, content);
        else
            StateBaseOf(root, found);
    }

    /// <summary>Reads what the state machine held before the first record.</summary>
    /// <exception cref="ChorusException">A newer version has written the entry.</exception>
    public string ReadStateBase(IBucket root) => StateBaseOf(root, root.Get(Key) ?? []);

    /// <summary>Writes the ancestors of a restored cluster into its folder, unless they are there.</summary>
    public void RegisterAncestors(IBucket root, ByteString ancestors)
    {
        if (!ancestors.IsEmpty && ancestors.Length > ReadAncestors(root).Length)
            root.PutVerified(AncestorsKey, SmallFiles.WithChecksum(ancestors.Span));
    }

    /// <summary>Marks the cluster as encrypted, unless it is marked.</summary>
    public void RegisterKeyring(IBucket root)
    {
        if (!UsesKeyring(root))
            root.PutVerified(KeyringUsedKey, "This cluster is encrypted.\n"u8.ToArray());
    }

    public bool UsesKeyring(IBucket root) => root.Get(KeyringUsedKey) is not null;

    /// <summary>The clusters from which it was restored; empty if the object is missing or damaged.</summary>
    public ByteString ReadAncestors(IBucket root) =>
        root.Get(AncestorsKey) is { } bytes && SmallFiles.TryCheck(bytes, out ReadOnlySpan<byte> content)
            ? ByteString.CopyFrom(content)
            : ByteString.Empty;

    public override string ToString() => Group.Length == 0 ? $"cluster {Id}" : $"cluster {Id} (group {Group})";

    private string StateBaseOf(IBucket root, byte[] content)
    {
        string text = Encoding.UTF8.GetString(content);
        if (text.StartsWith(Header, StringComparison.Ordinal))
            return text[Header.Length..].TrimEnd('\n');
        throw ChorusException.Failed(
            "bucket_format", $"{root.Location}{Key} is damaged, or was written by a newer Chorus",
            "Use that version. If the object is damaged, delete it and restart the Logger");
    }
}
