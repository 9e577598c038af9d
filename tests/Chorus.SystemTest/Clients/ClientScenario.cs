using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The same shop on the clients for JavaScript and Python, which scripts/system-test has installed from their
/// packages. Each order must be billed once, while leaders and workers are killed and responses are lost.
/// </summary>
/// <remarks>
/// Each shop takes 2,000 orders over TLS, while its handlers throw and hang. Each order must have one job, one bill
/// and one confirmation, which travel in batches, and one reminder unless that was cancelled. A worker that bills
/// outside its effects must fail this check. Then each client, which has 1,024 descriptors, makes a burst of calls.
/// Before all that, each publishes a backlog and works off large jobs behind a <see cref="ThinLink"/>, and all keep
/// the books of a <see cref="Bank"/>.
/// </remarks>
internal sealed class ClientScenario(Run run, Programs programs, Cluster cluster)
{
    private const int Orders = 2_000;
    private const int Rounds = 4;
    private const int ControlOrders = 20;
    private const int BurstCalls = 10_000;

    // Each needs about 27 seconds of the link, which is far more than the 15 that an attempt may be silent.
    private const int Readings = 10_000;
    private const int Devices = 40;
    private const int Photos = 32;
    private const int PhotoBytes = 100_000;

    // More than the table of producers has entries.
    private const int FloodMessages = 40_000;

    private readonly LossyProxy[] _proxies =
        [.. cluster.Nodes.Select(node => new LossyProxy(run, programs.NewAddress(), node.Http))];

    public async Task PlayAsync()
    {
        await cluster.StartAsync();
        foreach (LossyProxy proxy in _proxies)
            _ = run.Spawn("a proxy", proxy.ServeAsync);
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        string[] scripts = ["shop.mjs", "shop.py", "shop_async.py"];
        foreach (Books books in (Books[])[Books.ByKey, Books.ByKeyWhileGrowing, Books.FifoWhileGrowing])
        {
            ClientShop[] shops = [.. scripts.Select(script => new ClientShop(store, script, $"m/{books}/"))];
            await new Bank(run, cluster, shops, books, Start).PlayAsync();
        }
        run.Say("each client goes behind a link of 1 Mbit/s with outages");
        await Task.WhenAll(scripts.Select(script => GoFarAsync(store, script)));
        foreach (string script in scripts)
        {
            await SellAsync(new ClientShop(store, script, $"m/{script}/"));
            await SellCarelesslyAsync(new ClientShop(store, script, $"m/careless-{script}/"));
            await BurstAsync(new ClientShop(store, script, $"m/{script}/"));
            await RepeatAmidOthersAsync(new ClientShop(store, script, $"m/{script}/"));
        }
        await cluster.EqualAsync();
    }

    // Null if each expected number is there once, and no other.
    private static string? FindMismatch(IEnumerable<int> expected, List<int> found, string what)
    {
        ILookup<int, int> copies = found.ToLookup(number => number);
        return expected.Where(number => copies[number].Count() != 1).Concat(found.Except(expected))
            .Select(number => $"order {number} has {copies[number].Count()} {what}").FirstOrDefault();
    }

    private static void ExpectOnce(IEnumerable<int> expected, List<int> found, string what)
    {
        if (FindMismatch(expected, found, what) is { } mismatch)
            throw new ViolationException(mismatch);
    }

    private async Task SellAsync(ClientShop shop)
    {
        run.Say($"{shop.Script} takes {Orders} orders");
        long lossesBefore = run.Counts.GetValueOrDefault(LossyProxy.Losses);
        // These start before their topics exist.
        Server follower = Start(shop, "follower", "follow", $"{Orders}");
        Server[] workers = [Start(shop, "worker0", "bill"), Start(shop, "worker1", "bill")];
        for (int round = 0; round < Rounds; round++)
        {
            int first = round * Orders / Rounds;
            Server seller = Start(shop, "seller", "order", $"{first}", $"{first + (Orders / Rounds)}");
            await run.UntilAsync("orders arrive", async () => await shop.CountAsync("orders") > first + 50);
            run.Say($"  the leader and a worker are killed at order {await shop.CountAsync("orders")}");
            int victim = round % workers.Length;
            await Task.WhenAll(workers[victim].KillAsync(), cluster.FailOverAsync());
            workers[victim] = Start(shop, $"worker{victim}", "bill");
            await cluster.HealthyAsync();
            await AwaitEndAsync(seller);
        }
        await AwaitBillingAsync(shop);
        await Task.WhenAll(workers.Select(worker => worker.StopAsync()));
        await VerifyAsync(shop, follower);
        long losses = run.Counts.GetValueOrDefault(LossyProxy.Losses) - lossesBefore;
        Run.Expect(losses > 0, "no response was lost", Run.Failed);
        run.Say($"  each order was billed once, although {losses} responses were lost");
    }

    private async Task VerifyAsync(ClientShop shop, Server follower)
    {
        int[] all = [.. Enumerable.Range(0, Orders)];
        List<int> bills = await shop.ReadAsync("bills");
        ExpectOnce(all, await shop.ReadAsync("orders"), "jobs");
        ExpectOnce(all, await shop.ReadAsync("confirmations"), "confirmations");
        ExpectOnce(all, bills, "bills");
        int billed = await shop.Store.ListAsync<string>($"{shop.Prefix}order/").CountAsync(
            order => order.Value == "billed");
        Run.Expect(billed == Orders, $"the keys of {billed} orders say that they are billed");
        // Billing cancels the reminders of even orders, and the others fire.
        await run.UntilAsync("no timer is left", async () => !await shop.Topic("mails").ListTimersAsync().AnyAsync());
        ExpectOnce(all.Where(int.IsOddInteger), await shop.ReadAsync("mails"), "reminders");
        await AwaitEndAsync(follower);
        Run.Expect((await follower.Text).Trim() == string.Join('\n', bills), "the subscriber has other bills");
    }

    // Shows that the check can fail: this worker publishes its bill outside of its effects.
    private async Task SellCarelesslyAsync(ClientShop shop)
    {
        Server worker = Start(shop, "careless", "bill-carelessly");
        await AwaitEndAsync(Start(shop, "seller", "order", "0", $"{ControlOrders}"));
        await AwaitBillingAsync(shop);
        await worker.StopAsync();
        string? mismatch = FindMismatch(Enumerable.Range(0, ControlOrders), await shop.ReadAsync("bills"), "bills");
        Run.Expect(mismatch is not null, "the check misses the second bill of a careless worker", Run.Failed);
        run.Say($"  with a careless worker the check fails, as it should: {mismatch}");
    }

    private async Task BurstAsync(ClientShop shop)
    {
        Server program = Start(shop, "burst", "burst", $"{BurstCalls}");
        for (int calls = 50; calls < BurstCalls; calls += BurstCalls / 5)
        {
            await run.UntilAsync(
                "the burst advances", async () => !program.IsRunning || await shop.CountAsync("transacted") > calls);
            if (calls >= BurstCalls / 5)
                continue;
            // A program that has failed is reported below, with its output.
            Run.Expect(program.IsRunning || program.ExitCode != 0, "the burst ended before the fail-over", Run.Failed);
            await cluster.FailOverAsync();
        }
        await AwaitEndAsync(program);
        await cluster.HealthyAsync();
        foreach (string topic in (string[])["keyless", "keyed", "named", "transacted"])
            ExpectOnce(Enumerable.Range(0, BurstCalls), await shop.ReadAsync(topic), $"{topic} messages");
        bool isOrdered = (await shop.ReadAsync("keyed")).GroupBy(number => number % 10)
            .All(numbers => numbers.SequenceEqual(numbers.Order()));
        // Threads make their calls in any order.
        Run.Expect(isOrdered || shop.Script == "shop.py", "the messages of a key have overtaken each other");
        run.Say($"  {BurstCalls} concurrent calls of each kind have succeeded over a fail-over");
    }

    private async Task RepeatAmidOthersAsync(ClientShop shop)
    {
        await AwaitEndAsync(Start(shop, "repeat", "repeat", $"{FloodMessages}"));
        ExpectOnce([0], await shop.ReadAsync("repeated"), "copies");
        run.Say($"  a repeat was recognized after {FloodMessages} other publishes");
    }

    private async Task GoFarAsync(KeyValueStore store, string script)
    {
        var link = new ThinLink(run, programs, cluster.Nodes.Select(node => node.Http));
        var shop = new ClientShop(store, script, $"m/far-{script}/") { Servers = link.Urls };
        await link.CarryAsync(async () =>
        {
            await SendBacklogAsync(shop);
            await ScalePhotosAsync(shop);
        });
        run.Say($"  {script} has sent its backlog and handled its jobs over {link.Outages} outages");
    }

    private async Task SendBacklogAsync(ClientShop shop)
    {
        Server program = Start(shop, "backlog", "backlog", $"{Readings}", $"{Devices}");
        for (int count = 0; count < Readings; count += Readings / 5)
        {
            await run.UntilAsync(
                "the backlog advances", async () => !program.IsRunning || await shop.CountAsync("readings") > count);
        }
        await AwaitEndAsync(program);
        List<int> readings = await shop.ReadAsync("readings");
        ExpectOnce(Enumerable.Range(0, Readings), readings, "readings");
        bool isOrdered = readings.GroupBy(number => number * Devices / Readings)
            .All(numbers => numbers.SequenceEqual(numbers.Order()));
        Run.Expect(isOrdered || shop.Script == "shop.py", "the readings of a device have overtaken each other");
    }

    private async Task ScalePhotosAsync(ClientShop shop)
    {
        for (int number = 0; number < Photos; number++)
            await shop.Topic("photos").PublishAsync($"{number}".PadRight(PhotoBytes));
        Server worker = Start(shop, "scaler", "scale");
        for (int count = 1; count <= Photos; count++)
        {
            await run.UntilAsync("photos are scaled", async () =>
            {
                Run.Expect(await shop.CountAsync("dead") == 0, "a job has died on its way to its worker");
                return await shop.CountAsync("thumbnails") >= count;
            });
        }
        await worker.StopAsync();
        ExpectOnce(Enumerable.Range(0, Photos), await shop.ReadAsync("thumbnails"), "thumbnails");
    }

    private Task AwaitBillingAsync(ClientShop shop) => run.UntilAsync(
        "all jobs are finished", async () => await shop.Topic("orders").DescribeAsync() is { Consumers: [{ Lag: 0 }] });

    private async Task AwaitEndAsync(Server program)
    {
        await run.UntilAsync($"{program.Name} ends", () => !program.IsRunning);
        Run.Expect(program.ExitCode == 0, $"{program.Name} has failed:\n{program.Tail()}");
    }

    private Server Start(ClientShop shop, string name, params string[] arguments)
    {
        string servers = shop.Servers ?? string.Join(',', _proxies.Select(proxy => proxy.Url));
        string[] settings =
        [
            $"SERVERS={servers}", $"TOKEN={PortAccess.Token}",
            $"PREFIX={shop.Prefix}", $"NODE_EXTRA_CA_CERTS={PortAccess.Pem}", $"SSL_CERT_FILE={PortAccess.Pem}",
        ];
        var program = new Server(run, programs, $"{shop.Script}-{name}", "/usr/bin/env", 0);
        program.Start(
            [.. settings, "prlimit", "--nofile=1024", shop.Interpreter, $"shop/{shop.Script}", .. arguments],
            mayExit: arguments[0] is "order" or "follow" or "audit" or "burst" or "repeat" or "backlog");
        return program;
    }
}
