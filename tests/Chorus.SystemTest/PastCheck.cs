using System.Net;
using System.Text;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.SystemTest;

/// <summary>Writes by each protocol, lets the replicas cut those writes from their logs, and asks about them.</summary>
internal sealed class PastCheck(Run run, World world)
{
    private const string ForgedKey = "jobs/forged";

    private readonly List<(Register Register, string Writer)> _written = [];
    private Moment _start = null!;

    private Cluster Kv => world.Kv;

    private bool HasNames => Kv.KeyFolder is not null;

    public async Task PlayAsync()
    {
        await using var store = new KeyValueStore(Kv.Options with { Timeout = Run.Deadline });
        _start = Moment.FromIndex(await store.SetAsync("past", "1"));
        await WriteAsync(new Library(Kv, isKvstore: true), "client");
        Node follower = await Kv.FollowerAsync(run.RandomFor("past"));
        await WriteAsync(new Library(Kv, isKvstore: true, relay: follower), "limited");
        await WriteAsync(new Http(Kv, run.RandomFor("past by HTTP")), "writer");
        await WriteAsync(new Memcached(Kv, run.RandomFor("past by memcached")), "writer");
        await ForgeAsync();
        await store.SetAsync("past", "2");
        await CutAsync(store);

        await using var limited = new KeyValueStore(Kv.LimitedOptions with { Timeout = Run.Deadline });
        foreach ((Register register, string writer) in _written)
            await VerifyAsync(limited, register, HasNames ? writer : null);
        if (HasNames)
            await VerifyRightsAsync(store, limited);
        run.Count("questions about the past");
    }

    /// <summary>A restored cluster knows the values of its snapshot, and says that it knows nothing earlier.</summary>
    public async Task VerifyRestoredAsync()
    {
        await using var store = new KeyValueStore(Kv.Options with { Timeout = Run.Deadline });
        Moment before = Moment.FromIndex(await store.SetAsync("past", "3") - 1);
        Run.Expect(await store.GetAtAsync<string>("past", before) == "2", "a restored cluster has lost a past value");
        Run.Expect(
            await FailureOfAsync(store.GetAtAsync<string>("past", _start))
                is PastException { Error: PastError.NotKept },
            "a restored cluster answers for a time before its snapshot");
    }

    private static async Task<Exception?> FailureOfAsync(ValueTask<string?> question)
    {
        try
        {
            await question;
            return null;
        }
        catch (ChorusClientException failure)
        {
            return failure;
        }
    }

    private async Task WriteAsync(IProtocol protocol, string writer)
    {
        using IProtocol owned = protocol;
        Register register = world.KvModel.Add(isPair: false);
        foreach (string value in new[] { "first", "second" })
        {
            string? previous = register.ValueAt(register.Floor);
            register.Begin(value, null);
            Outcome outcome = await protocol.WriteAsync(new Write(register.Keys, value, previous, null));
            register.End(outcome);
            Run.Expect(outcome == Outcome.Acknowledged, $"a write by {protocol.Name} is {outcome}");
        }
        _written.Add((register, writer));
    }

    // At each replica, so that it goes to the leader both directly and through relays.
    private async Task ForgeAsync()
    {
        var forged = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Set,
            Key = ByteString.CopyFromUtf8(ForgedKey),
            Writer = "client",
        };
        foreach (Node node in Kv.Nodes)
        {
            await using var client = new ChorusClient(new ChorusClientOptions
            {
                Servers = [node.Port],
                ListedServersOnly = true,
                Keys = world.Programs.KeysOf("replayer"),
                Timeout = Run.Deadline,
            });
            (await client.WriteAsync(forged.ToByteArray())).EnsureAnswered();
        }
    }

    private async Task CutAsync(KeyValueStore store)
    {
        await Kv.HealthyAsync();
        string[] segments = [.. Kv.Nodes.SelectMany(node => Directory.GetFiles(node.Data, "segment-*.log"))];
        await run.UntilAsync("the replicas have cut their logs again", async () =>
        {
            await Task.WhenAll(Enumerable.Range(0, 64).Select(
                _ => store.SetAsync("ballast/log", new byte[World.SlotBytes]).AsTask()));
            await world.Logger.CaughtUpAsync();
            return !segments.Any(File.Exists);
        });
    }

    private async Task VerifyAsync(KeyValueStore store, Register register, string? writer)
    {
        string key = register.Keys[0];
        List<PastChange> history = await store.HistoryAsync(key, new() { From = _start }).ToListAsync();
        string told =
            string.Join(", ", history.Select(one => $"{Encoding.UTF8.GetString(one.Value.Span)} by {one.Writer}"));
        Run.Expect(told == $"first by {writer}, second by {writer}", $"the history of {key} is: {told}");
        Run.Expect(await store.GetAtAsync<string>(key, _start) is null, $"{key} exists before its first write");
        foreach (string address in new[] { world.Logger.Http, Kv.Nodes[0].Http })
        {
            string url = $"https://{address}/history?key={Uri.EscapeDataString(key)}&at={history[0].Index}";
            (HttpStatusCode status, string body) = await Web.SendAsync(HttpMethod.Get, url);
            Run.Expect(
                status == HttpStatusCode.OK
                    && JsonElement.Parse(body).GetProperty("entry").GetProperty("value").GetString() == "first",
                $"{url} gives {status}: {body}");
        }
    }

    private async Task VerifyRightsAsync(KeyValueStore store, KeyValueStore limited)
    {
        string?[] writers =
            await store.HistoryAsync(ForgedKey, new() { From = _start }).Select(one => one.Writer).ToArrayAsync();
        Run.Expect(
            writers.SequenceEqual(Kv.Nodes.Select(_ => "replayer")),
            $"forged writes are recorded as those of {string.Join(", ", writers)}");
        Run.Expect(
            await FailureOfAsync(limited.GetAtAsync<string>("past", _start)) is ClientException,
            "a limited CURVE key reads the past beyond its prefix");
        (HttpStatusCode status, _) =
            await Web.SendAsync(HttpMethod.Get, $"https://{world.Logger.Http}/history?key=past");
        Run.Expect(status == HttpStatusCode.Forbidden, $"the Logger answers a token beyond its prefix with {status}");
    }
}
