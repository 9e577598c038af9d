using System.Net;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Subscribers must get exactly their messages while they move between the replicas and a Logger, leaders are killed,
/// one of them stops reading, and the Logger is killed and cut off.
/// </summary>
/// <remarks>
/// They use streams and long polls, with patterns or tickets. When the majority is lost, the Logger must tell its
/// streams that it is cut off.
/// </remarks>
internal sealed class SubscriptionScenario(Run run, Programs programs, Cluster cluster)
{
    private readonly LateLogger _logger = new(run, programs, [cluster]);
    private readonly List<InboxReader> _readers = [];

    // The first two stay at the Logger, so one of them shares the dispatcher of the one that stalls.
    private InboxReader Stalling => _readers[0];

    private InboxReader AtLogger => _readers[1];

    public async Task PlayAsync()
    {
        string?[] tickets = await SignTicketsAsync();
        await cluster.StartAsync();
        _logger.Start();
        await using var store = new KeyValueStore(cluster.Options with { Timeout = 3 * Run.Deadline });
        await store.Topic(Inbox.Topic).CreateAsync(new TopicOptions { Partitions = 3 });
        await _logger.CaughtUpAsync();
        if (tickets[1] is { } ticket)
            await ExpectOnlyMessagesAtLoggerAsync(ticket);
        string[] servers = [.. cluster.Nodes.Select(node => node.Http), _logger.Http];
        for (int user = 0; user < Inbox.Users; user++)
        {
            _readers.Add(new InboxReader(run, user, user < 2 ? [_logger.Http] : servers, tickets[user]));
            _ = run.Spawn($"user {user}", _readers[user].ReadAsync);
        }
        // A failure must be recorded before the store is disposed, or the publisher's error would take its place.
        await run.AllAsync(PlayFaultsAsync(new Inbox(run, store)));
    }

    private async Task PlayFaultsAsync(Inbox inbox)
    {
        Task publishing = run.Spawn("the publisher", inbox.PublishAsync);
        await ReachAsync(_readers, 10);
        (string Name, Func<Task> Strike)[] faults =
        [
            ("the leader is killed", cluster.FailOverAsync),
            ("a subscriber stops reading", () => StallAsync(inbox)),
            ("the Logger is killed", RestartLoggerAsync),
            ("the leader and a follower are killed, which cuts the Logger off", LoseMajorityAsync),
        ];
        Random random = run.RandomFor("faults");
        do
        {
            random.Shuffle(faults);
            foreach ((string name, Func<Task> strike) in faults)
            {
                run.Say(name);
                await strike();
                await cluster.HealthyAsync();
                await ReachAsync(_readers, inbox.Rounds + 10);
            }
        }
        while (run.Now < run.Time);
        inbox.Finish();
        await publishing;
        await ReachAsync(_readers, inbox.Rounds);
        await Task.WhenAll(_readers.Select(reader => reader.ReadBackwardsAsync())).WaitAsync(3 * Run.Deadline);
    }

    private async Task<string?[]> SignTicketsAsync()
    {
        string?[] tickets = new string?[Inbox.Users];
        if (PortAccess.Token is null)
            return tickets;
        string key = await programs.RunAsync("Client", "access", "signer", "shop", "-prefix", Inbox.Topic);
        await File.WriteAllTextAsync(Path.Combine(run.Folder, "shop.pem"), key);
        for (int user = 1; user <= 4; user++)
        {
            string[] claims = [Inbox.Topic, "-key", "all", "-prefix", $"user/{user}/", "-ttl", "24h"];
            tickets[user] = (await programs.RunAsync("Client", ["access", "ticket", "shop", .. claims])).Trim();
        }
        return tickets;
    }

    private async Task ExpectOnlyMessagesAtLoggerAsync(string ticket)
    {
        string[] paths =
            ["", "status", "metrics", "events", "trend", "access", "topics", "topic/m~inbox", "topic/m~other/messages"];
        foreach (string path in paths)
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, $"https://{_logger.Http}/{path}");
            request.Headers.Authorization = new("Bearer", ticket);
            using HttpResponseMessage response = await Web.Client.SendAsync(request);
            Run.Expect(
                response.StatusCode == HttpStatusCode.Forbidden, $"a ticket gets {response.StatusCode} at /{path}");
        }
    }

    // Its 16 MB exceed the buffers of its connection, and the window of a server with this heap.
    private async Task StallAsync(Inbox inbox)
    {
        var resume = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Stalling.Stall = resume.Task;
        inbox.PaddingBytes = 200_000;
        await ReachAsync([.. _readers.Except([Stalling])], inbox.Rounds + 40);
        inbox.PaddingBytes = 0;
        resume.SetResult();
    }

    private async Task RestartLoggerAsync()
    {
        await _logger.Server.KillAsync();
        _logger.Start();
    }

    // The last replica still answers the Logger, and has nothing new.
    private async Task LoseMajorityAsync()
    {
        int outages = AtLogger.Outages;
        Node leader = await cluster.LeaderAsync();
        Node[] victims = [leader, cluster.Nodes.First(node => node != leader)];
        await Task.WhenAll(victims.Select(node => node.Server.KillAsync()));
        await run.UntilAsync("the Logger tells its streams that it is cut off", () => AtLogger.Outages > outages);
        foreach (Node node in victims)
            node.Start();
    }

    private Task ReachAsync(List<InboxReader> readers, int rounds) => run.UntilClearAsync(
        $"the subscribers have {rounds} rounds",
        () => Task.FromResult(readers.All(reader => reader.Rounds >= rounds)
            ? null
            : $"they have {string.Join(", ", readers.Select(reader => reader.Rounds))}"),
        Run.Wrong);
}
