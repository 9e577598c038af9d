using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>The order of a <see cref="Bank"/>'s queue, and whether its topic gets more partitions under load.</summary>
internal enum Books
{
    ByKey,
    ByKeyWhileGrowing,
    FifoWhileGrowing,
}

/// <summary>
/// The workers of all clients share one queue of payments, and are frozen and killed with the leader. Each account must
/// get its payments in order, and their exact sum. A subscriber in Node and one in Python must see the same order.
/// With order by key, some accounts fail until all others are done.
/// </summary>
/// <param name="run">The run.</param>
/// <param name="cluster">The cluster.</param>
/// <param name="shops">One for each client, with the same prefix.</param>
/// <param name="books">The kind of queue.</param>
/// <param name="start">Starts the script of a shop under a name, with arguments.</param>
internal sealed class Bank(
    Run run, Cluster cluster, ClientShop[] shops, Books books, Func<ClientShop, string, string[], Server> start)
{
    private const int Payments = 720;
    private const int Accounts = 48;

    // Longer than a lease.
    private const int FreezeMs = 3_000;

    private readonly ClientShop _bank = shops[0];
    private readonly TopicClient _payments = shops[0].Topic("payments");
    private readonly int _closedAccounts = books == Books.FifoWhileGrowing ? 0 : 4;
    private int _partitions = 1;

    public async Task PlayAsync()
    {
        run.Say($"all clients book {Payments} payments from one queue: {books}");
        await _payments.CreateAsync(new TopicOptions { Partitions = _partitions });
        string[] closed = [.. Enumerable.Range(0, _closedAccounts).Select(one => $"{_bank.Prefix}closed/{one}")];
        await Task.WhenAll(closed.Select(key => _bank.Store.SetAsync(key, 1).AsTask()));
        Server[] auditors = [.. shops[..2].Select(shop => start(shop, $"auditor-{books}", ["audit", $"{Payments}"]))];
        Server[] workers = [.. shops.Select(StartWorker)];
        int share = Payments / shops.Length;
        for (int victim = 0; victim < shops.Length; victim++)
        {
            int first = victim * share;
            await PayAsync(first, share);
            await AwaitOpenAccountsAsync(first + Accounts);
            run.Say($"  {shops[victim].Script} is frozen, and then killed with the leader");
            workers[victim].Freeze();
            await run.PauseAsync(FreezeMs);
            workers[victim].Thaw();
            await run.PauseAsync(100);
            await Task.WhenAll(workers[victim].KillAsync(), cluster.FailOverAsync());
            workers[victim] = StartWorker(shops[victim]);
            await cluster.HealthyAsync();
            await AwaitOpenAccountsAsync(first + share);
        }
        await Task.WhenAll(closed.Select(key => _bank.Store.DeleteAsync(key).AsTask()));
        await run.UntilAsync("all payments are booked", async () => await _bank.CountAsync("booked") >= Payments);
        await Task.WhenAll(workers.Select(worker => worker.StopAsync()));
        await VerifyBooksAsync();
        foreach (Server auditor in auditors)
            await VerifyAuditorAsync(auditor);
    }

    private static void ExpectOrder(IEnumerable<int> numbers, string who)
    {
        ILookup<int, int> found = numbers.ToLookup(number => number % Accounts);
        foreach (IGrouping<int, int> account in Enumerable.Range(0, Payments).GroupBy(number => number % Accounts))
        {
            Run.Expect(
                found[account.Key].SequenceEqual(account),
                $"{who} has {string.Join(' ', found[account.Key])} for account {account.Key}");
        }
    }

    private Server StartWorker(ClientShop shop) =>
        start(shop, $"bookkeeper-{books}", [books == Books.FifoWhileGrowing ? "book" : "book-by-key"]);

    // The topic grows while publishes are under way, and while the workers have a backlog.
    private async Task PayAsync(int first, int count)
    {
        foreach ((int round, int[] numbers) in Enumerable.Range(first, count).Chunk(Accounts).Index())
        {
            Task paid = Task.WhenAll(
                numbers.Select(number => _payments.PublishAsync(number, new() { Key = $"{number % Accounts}" })));
            if (books != Books.ByKey && int.IsOddInteger(round))
                await _payments.ConfigureAsync(new() { Partitions = _partitions += 2 });
            await paid;
        }
    }

    private Task AwaitOpenAccountsAsync(int payments) => run.UntilAsync(
        "the payments of open accounts are booked",
        async () => await _bank.CountAsync("booked") >= payments / Accounts * (Accounts - _closedAccounts));

    private async Task VerifyBooksAsync()
    {
        List<ReceivedMessage<int>> booked = await _bank.Topic("booked")
            .ReadAsync<int>(TopicPosition.At(0), new() { StopAtEnd = true }).ToListAsync();
        ExpectOrder(booked.Select(one => one.Value), "the journal");
        Dictionary<string, int> balances =
            await _bank.Store.ListAsync<int>($"{_bank.Prefix}balance/").ToDictionaryAsync();
        foreach (IGrouping<int, int> account in Enumerable.Range(0, Payments).GroupBy(number => number % Accounts))
        {
            int balance = balances[$"{_bank.Prefix}balance/{account.Key}"];
            Run.Expect(balance == account.Sum(), $"account {account.Key} has {balance}, not {account.Sum()}");
        }
        string[] shares = [.. booked.CountBy(one => one.Key!).Select(share => $"{share.Value} by {share.Key}")];
        string sharesText = string.Join(", ", shares);
        Run.Expect(shares.Length == shops.Length, $"a client has booked nothing: {sharesText}", Run.Failed);
        run.Say($"  each account has its payments in order, and their exact sum ({sharesText})");
    }

    private async Task VerifyAuditorAsync(Server auditor)
    {
        await run.UntilAsync($"{auditor.Name} ends", () => !auditor.IsRunning);
        Run.Expect(auditor.ExitCode == 0, $"{auditor.Name} has failed:\n{auditor.Tail()}");
        ExpectOrder((await auditor.Text).Trim().Split('\n').Select(int.Parse), auditor.Name);
    }
}
