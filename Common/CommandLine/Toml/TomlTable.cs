namespace Chorus.Common.Toml;

/// <summary>Keys and values, in the order of the file.</summary>
internal sealed class TomlTable
{
    private readonly List<TomlEntry> _entries = [];
    private readonly Dictionary<string, int> _places = new(StringComparer.Ordinal);

    internal TomlTable(TomlPosition position) => Position = position;

    /// <summary>Where it is first mentioned, or the header that defines it.</summary>
    public TomlPosition Position { get; internal set; }

    /// <summary>Its entries, in the order of the file.</summary>
    public IReadOnlyList<TomlEntry> Entries => _entries;

    /// <summary>Finds an entry.</summary>
    public bool TryGet(string key, out TomlEntry entry)
    {
        bool found = _places.TryGetValue(key, out int place);
        entry = found ? _entries[place] : default;
        return found;
    }

    internal void Add(string key, TomlPosition position, TomlValue value)
    {
        _places.Add(key, _entries.Count);
        _entries.Add(new TomlEntry(key, position, value));
    }
}
