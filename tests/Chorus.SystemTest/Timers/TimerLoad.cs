using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Sets, replaces and cancels timers by the library and by HTTP, and judges each message by this process's own clock.
/// Every timer has a value of its own.
/// </summary>
internal sealed class TimerLoad(Run run, Cluster cluster, KeyValueStore store)
{
    /// <summary>Within the prefix of the token for HTTP.</summary>
    public const string Topic = "m/timers";

    private const string Tick = "tick";

    // The leader makes up for a lag of the log's time only from a millisecond on.
    private static readonly TimeSpan Tolerance = TimeSpan.FromMilliseconds(2);

    private readonly Random _random = run.RandomFor("timers");
    private readonly ConcurrentDictionary<string, Expectation> _timers = [];
    private readonly TopicClient _topic = store.Topic(Topic);
    private volatile bool _isRunning = true;
    private DateTimeOffset _lastTick;
    private int _ticks;
    private int _fired;

    /// <summary>Sets timers until <see cref="FinishAsync"/>.</summary>
    public async Task SetAsync()
    {
        for (int number = 0; _isRunning; number++)
        {
            try
            {
                await ChangeAsync($"t/{number}");
            }
            catch (WriteOutcomeUnknownException)
            {
                run.Count("unknown outcomes");
            }
            await run.PauseAsync(15);
        }
    }

    /// <summary>Checks each message as it arrives, until one comes that is not from a timer.</summary>
    public async Task ReadAsync()
    {
        await foreach (var message in _topic.ReadAsync<string>(TopicPosition.At(0), cancellation: run.Stop))
        {
            if (!message.Headers.TryGetValue("chorus-due", out string? due))
                return;
            if (message.Value == Tick)
                NoteTick(DateTimeOffset.Parse(due, CultureInfo.InvariantCulture));
            else
                NoteMessage(message.Value);
        }
    }

    /// <summary>Waits until more timers of both kinds have fired.</summary>
    public Task GoesOnAsync()
    {
        (int ticks, int fired) = (_ticks, _fired);
        return run.UntilAsync("timers fire", () => _ticks >= ticks + 2 && _fired >= fired + 20);
    }

    /// <summary>Ends the load, and checks that exactly the right timers have fired.</summary>
    public async Task FinishAsync(Task setting, Task reading)
    {
        _isRunning = false;
        await setting;
        await _topic.CancelTimerAsync(Tick);
        await run.UntilAsync("all timers have fired", async () => await _topic.DescribeAsync() is { Timers: 0 });
        await _topic.PublishAsync("end");
        await reading;
        foreach ((string value, Expectation timer) in _timers)
        {
            Run.Expect(timer.MustFire != true || timer.HasFired, $"timer {value} was acknowledged, and is lost");
            Run.Expect(timer.MustFire != false || !timer.HasFired, $"timer {value} has fired after it was withdrawn");
        }
    }

    private async Task ChangeAsync(string name)
    {
        TimeSpan delay = TimeSpan.FromMilliseconds(_random.Next(4) == 0 ? _random.Next(20) : _random.Next(4_000));
        Expectation timer = Expect(name, delay);
        if (!await TrySetAsync(name, delay, timer.NotBefore))
            return;
        run.Count("timers set");
        switch (_random.Next(8))
        {
            case 0:
                timer.MustFire = !await _topic.CancelTimerAsync(name);
                run.Count(timer.MustFire.Value ? "cancels too late" : "timers cancelled");
                break;
            case 1:
                Expectation successor = Expect($"{name} again", delay);
                ScheduleResult result = await _topic.ScheduleAsync($"{name} again", TimerSchedule.After(delay), name);
                timer.MustFire = !result.Replaced;
                successor.MustFire = true;
                run.Count("timers set again");
                break;
            case 2:
                timer.MustFire = true;
                await _topic.ScheduleAsync(Tick, TimerSchedule.Cron("* * * * * *", "Asia/Kathmandu"), Tick);
                break;
            default:
                timer.MustFire = true;
                break;
        }
    }

    private async Task<bool> TrySetAsync(string name, TimeSpan delay, DateTimeOffset time)
    {
        switch (_random.Next(4))
        {
            case 0:
                await _topic.ScheduleAsync(name, TimerSchedule.After(delay), name);
                return true;
            case 1:
                await _topic.ScheduleAsync(name, TimerSchedule.At(time), name);
                return true;
            case 2:
                KeyValueTransaction both = new KeyValueTransaction()
                    .Set("m/last", name).Schedule(Topic, name, TimerSchedule.After(delay), name);
                return await store.TryCommitAsync(both) is not null;
            default:
                string server = cluster.Nodes[_random.Next(cluster.Nodes.Length)].Http;
                string url = $"https://{server}/topic/m~timers/messages?after={delay.TotalMilliseconds}ms&timer={name}";
                bool isSet = (await Web.SendAsync(HttpMethod.Post, url, name)).Status == HttpStatusCode.Accepted;
                run.Count(isSet ? "by HTTP" : "failures of HTTP");
                return isSet;
        }
    }

    private Expectation Expect(string value, TimeSpan delay) => _timers[value] = new(DateTimeOffset.UtcNow + delay);

    private void NoteMessage(string value)
    {
        Expectation timer = _timers[value];
        TimeSpan early = timer.NotBefore - DateTimeOffset.UtcNow;
        Run.Expect(early <= Tolerance, $"timer {value} has fired {early.TotalMilliseconds} ms early");
        Run.Expect(!timer.HasFired, $"timer {value} has fired twice");
        timer.HasFired = true;
        Interlocked.Increment(ref _fired);
        run.Count("timers fired");
    }

    private void NoteTick(DateTimeOffset due)
    {
        Run.Expect(due <= DateTimeOffset.UtcNow, $"the run of {due:O} has fired early");
        Run.Expect(due > _lastTick, $"the run of {due:O} has fired after that of {_lastTick:O}");
        _lastTick = due;
        Interlocked.Increment(ref _ticks);
        run.Count("cron runs");
    }

    private sealed record Expectation(DateTimeOffset NotBefore)
    {
        /// <summary>Null while the outcome of a write is unknown.</summary>
        public bool? MustFire { get; set; }

        public bool HasFired { get; set; }
    }
}
