namespace Chorus.SystemTest;

/// <summary>Writers and readers, each with a protocol of its own, that run until they are disposed of.</summary>
internal sealed class Callers(Run run) : IAsyncDisposable
{
    private static int _lastValue;

    private readonly List<Task> _tasks = [];
    private readonly List<IDisposable> _owned = [];
    private volatile bool _isStopping;

    /// <summary>Starts one writer and one reader.</summary>
    public void Add(Store store, Func<IProtocol> connect)
    {
        _tasks.Add(run.Spawn("a writer", () => WriteAsync(store, connect())));
        _tasks.Add(run.Spawn("a change reader", () => ReadAsync(store, connect())));
    }

    /// <summary>The same for the .NET client, HTTP and memcached.</summary>
    public void AddForEachProtocol(Store store, Cluster cluster, Node? readFrom = null)
    {
        Add(store, () => new Library(cluster, isKvstore: true, readFrom));
        Add(store, () => new Http(cluster, run.RandomFor("HTTP")));
        Add(store, () => new Memcached(cluster, run.RandomFor("memcached")));
    }

    public void Repeat(string name, int pauseMs, Func<Task> work) => _tasks.Add(run.Spawn(name, async () =>
    {
        while (!_isStopping)
        {
            await work();
            await run.PauseAsync(pauseMs);
        }
    }));

    /// <summary>Closes a client after the callers have ended.</summary>
    public T Own<T>(T client)
        where T : IDisposable
    {
        _owned.Add(client);
        return client;
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await Task.WhenAll(_tasks);
        _owned.ForEach(client => client.Dispose());
    }

    /// <summary>Reads a register and checks it against the model; false if there was no answer.</summary>
    public static async Task<bool> CheckAsync(Register register, IProtocol protocol)
    {
        int floor = register.Floor;
        if (await protocol.ReadAsync(register.Keys) is not { All: var values })
            return false;
        register.Observe(values[0], floor, $"a read by {protocol.Name}");
        Run.Expect(values[0] == values[^1], $"{protocol.Name} shows half a transaction on {register.Keys[0]}");
        return true;
    }

    private async Task WriteAsync(Store store, IProtocol protocol)
    {
        using IProtocol owned = protocol;
        Random random = run.RandomFor($"writer {protocol.Name}");
        Register? register = null;
        while (!_isStopping)
        {
            if (register is not { IsOpen: true })
                register = store.Add(isPair: protocol.HasTransactions && random.Next(2) == 0);
            string? previous = register.ValueAt(register.Floor);
            int choice = random.Next(40);
            string? value = choice == 0 && previous is not null ? null : $"v{Interlocked.Increment(ref _lastValue)}";
            bool expires = choice is 1 or 2 && protocol.HasExpiry && register.Keys.Length == 1;
            TimeSpan? lifetime = expires ? TimeSpan.FromSeconds(choice) : null;
            register.Begin(value, lifetime);
            Outcome outcome = await protocol.WriteAsync(new Write(register.Keys, value, previous, lifetime));
            register.End(outcome);
            run.Count(outcome == Outcome.Acknowledged ? $"writes by {protocol.Name}" : $"writes: {outcome}");
            await run.PauseAsync(outcome == Outcome.Unknown ? 200 : 60);
        }
    }

    private async Task ReadAsync(Store store, IProtocol protocol)
    {
        using IProtocol owned = protocol;
        Random random = run.RandomFor($"reader {protocol.Name}");
        while (!_isStopping)
        {
            if (store.Pick(random) is { } register && await CheckAsync(register, protocol))
                run.Count($"reads by {protocol.Name}");
            await run.PauseAsync(80);
        }
    }
}
