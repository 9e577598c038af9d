using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>A token or a signer that is trusted, or was.</summary>
internal abstract class TrustedEntry
{
    private readonly CancellationTokenSource _revoked = new();

    /// <summary>Who it is, for the log.</summary>
    public abstract string Description { get; }

    /// <summary>Its owner, fingerprint and role.</summary>
    public abstract CallerGrant Grant { get; }

    /// <summary>Cancelled when it is revoked, or its file is removed or changed.</summary>
    public CancellationToken Revoked => _revoked.Token;

    /// <summary>Ends the connections that use it.</summary>
    public void Revoke() => _ = _revoked.CancelAsync();
}

/// <summary>The files of one kind in the folder <c>trusted</c>. One thread updates it, and any may read it.</summary>
/// <param name="parse">Takes the text of a file and its name without the end; returns null if it is not valid.</param>
/// <param name="keyOf">What an entry is found by.</param>
internal sealed class TrustedTable<T>(Func<string, string, T?> parse, Func<T, string> keyOf)
    where T : TrustedEntry
{
    private readonly Dictionary<string, (string Text, T? Entry, bool IsRevoked)> _files = [];
    private volatile Dictionary<string, T> _byKey = [];

    public bool IsEmpty => _byKey.Count == 0;

    public IEnumerable<CallerGrant> Grants => _byKey.Values.Select(entry => entry.Grant);

    /// <summary>The names of the files that are not valid. Only for the thread that updates.</summary>
    public IEnumerable<string> InvalidFiles => _files.Where(file => file.Value.Entry is null).Select(file => file.Key);

    public T? Find(string key) => _byKey.GetValueOrDefault(key);

    /// <summary>Takes the text of each file, or null for one that cannot be read and so stays as it is.</summary>
    /// <returns>The entries that were revoked, or whose files were removed or changed.</returns>
    public List<T> Update(Dictionary<string, string?> found, Revocations revocations)
    {
        bool IsRevoked(T? entry) => entry is not null && revocations.Contains(entry.Grant.Fingerprint);

        List<T> removed = [];
        foreach ((string name, (string text, T? entry, bool wasRevoked)) in _files.ToArray())
        {
            if (found.TryGetValue(name, out string? now) && (now ?? text) == text && IsRevoked(entry) == wasRevoked)
                continue;
            _files.Remove(name);
            if (entry is not null && !wasRevoked)
                removed.Add(entry);
        }
        foreach ((string name, string? text) in found)
        {
            if (text is null || _files.ContainsKey(name))
                continue;
            T? entry = parse(text, Path.GetFileNameWithoutExtension(name));
            _files[name] = (text, entry, IsRevoked(entry));
        }
        _byKey = _files.Values.Where(file => !file.IsRevoked).Select(file => file.Entry).OfType<T>()
            .DistinctBy(keyOf).ToDictionary(keyOf);
        return removed;
    }
}
