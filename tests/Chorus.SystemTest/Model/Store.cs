namespace Chorus.SystemTest;

/// <summary>The model of one cluster: all registers that its writers have used.</summary>
internal sealed class Store(Run run, bool hasSlots)
{
    /// <summary>All keys of the model in a Kvstore begin with this. Other keys are only ballast.</summary>
    public const string Prefix = "m/";

    /// <summary>In a DiskStorage, slots from here on are only ballast.</summary>
    public const int ModelSlots = 2000;

    private readonly List<Register> _registers = [];
    private readonly Dictionary<string, Register> _byKey = [];

    public Register[] Registers
    {
        get
        {
            lock (_registers)
                return [.. _registers];
        }
    }

    public bool Covers(string key) =>
        hasSlots ? int.Parse(key) < ModelSlots : key.StartsWith(Prefix, StringComparison.Ordinal);

    public Register Add(bool isPair)
    {
        lock (_registers)
        {
            int number = _registers.Count;
            Run.Expect(!hasSlots || number < ModelSlots, "the test has run out of slots");
            string name = run.IsSharded ? $"{Prefix}{{{number:d5}}}" : $"{Prefix}{number:d5}";
            string[] keys = hasSlots ? [$"{number}"] : isPair ? [$"{name}/a", $"{name}/b"] : [name];
            var register = new Register(run, keys);
            _registers.Add(register);
            foreach (string key in keys)
                _byKey[key] = register;
            return register;
        }
    }

    public Register Find(string key, string reader)
    {
        lock (_registers)
        {
            return _byKey.GetValueOrDefault(key)
                ?? throw new ViolationException($"{reader} shows the key {key}, which was never written");
        }
    }

    /// <summary>Mostly one that is being written, since that is where a stale read shows.</summary>
    public Register? Pick(Random random)
    {
        lock (_registers)
        {
            int among = random.Next(4) == 0 ? _registers.Count : Math.Min(_registers.Count, 12);
            return among == 0 ? null : _registers[^(1 + random.Next(among))];
        }
    }

    /// <summary>Reads every register at every replica.</summary>
    public async Task ReadAllAsync(Cluster cluster)
    {
        foreach (Node node in cluster.Nodes)
        {
            using var reader = new Library(cluster, isKvstore: !hasSlots, node);
            foreach (Register register in Registers)
                await run.UntilAsync($"{node.Name} answers a read", () => Callers.CheckAsync(register, reader));
        }
    }

    /// <summary>Checks a listing of all keys.</summary>
    /// <param name="reader">For messages.</param>
    /// <param name="isAtomic">Whether it must show the state at one index.</param>
    /// <param name="list">Returns the keys in order, or null if the cluster did not answer.</param>
    public async Task<bool> CheckListingAsync(
        string reader, bool isAtomic, Func<Task<List<(string Key, string Value)>?>> list)
    {
        Dictionary<Register, int> floors = Registers.ToDictionary(register => register, register => register.Floor);
        if (await list() is not { } entries)
            return false;
        foreach (((string before, _), (string after, _)) in entries.Zip(entries.Skip(1)))
            Run.Expect(string.CompareOrdinal(before, after) < 0, $"{reader} lists {after} after {before}");
        Dictionary<string, string> values = entries.ToDictionary(entry => entry.Key, entry => entry.Value);
        foreach (Register register in floors.Keys.Union(values.Keys.Select(key => Find(key, reader))))
        {
            string?[] shown = [.. register.Keys.Select(key => values.GetValueOrDefault(key))];
            foreach (string? value in shown)
                register.Observe(value, floors.GetValueOrDefault(register), reader);
            Run.Expect(!isAtomic || shown[0] == shown[^1], $"{reader} shows half a transaction on {register.Keys[0]}");
        }
        run.Count(reader);
        return true;
    }
}
