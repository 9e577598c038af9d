namespace Chorus.SystemTest;

/// <summary>The state that a watcher builds from its events. Each event is checked against the model.</summary>
internal sealed class Mirror(Run run, Store store, string name)
{
    private readonly Dictionary<string, int> _positions = [];

    // Keys whose next change may skip positions, because the watcher was told that it has missed some.
    private readonly HashSet<string> _unsure = [];

    private bool _wasReset;

    public string Name => name;

    /// <summary>A change must be the next one of its key: none is missed, repeated or reordered.</summary>
    public void Change(string key, string? value)
    {
        if (!store.Covers(key))
            return;
        lock (_positions)
        {
            Register register = store.Find(key, name);
            int before = _positions.GetValueOrDefault(key);
            // A state leaves out a value that has expired, and the log reports its removal afterwards.
            bool isUnsure = _unsure.Remove(key) || (_wasReset && before == 0 && value is null && register.HasExpiry);
            int position = _positions[key] = register.Observe(value, isUnsure ? before : before + 1, name);
            Run.Expect(
                isUnsure || position == before + 1,
                $"{name} missed a change: {key} went from {register.ValueAt(before)} to {value ?? "(missing)"}");
        }
        run.Count(name);
    }

    /// <summary>The watcher was told that it cannot know whether this key has changed.</summary>
    public void Doubt(string key)
    {
        lock (_positions)
            _unsure.Add(key);
    }

    /// <summary>The watcher got a state in place of a history that is gone.</summary>
    public void Reset(IEnumerable<(string Key, string Value)> state)
    {
        lock (_positions)
        {
            _positions.Clear();
            _unsure.Clear();
            _wasReset = true;
            foreach ((string key, string value) in state)
            {
                if (store.Covers(key))
                    _positions[key] = store.Find(key, name).Observe(value, 0, name);
            }
        }
        run.Count($"{name}: resets");
    }

    /// <summary>Names a key in which the watcher lacks an acknowledged write; null if there is none.</summary>
    public string? FindLag()
    {
        lock (_positions)
        {
            foreach (Register register in store.Registers)
            {
                int floor = register.Floor;
                foreach (string key in register.Keys.Where(key => !_unsure.Contains(key)))
                {
                    int position = _positions.GetValueOrDefault(key);
                    if (position < floor && register.ValueAt(position) != register.ValueAt(floor))
                        return $"{name} has {key} = {register.ValueAt(position)}, not {register.ValueAt(floor)}";
                }
            }
            return null;
        }
    }
}
