using System.Collections.Concurrent;
using System.Diagnostics;

namespace Chorus.SystemTest;

/// <summary>The product broke a promise, or did not reach a state in time.</summary>
internal sealed class ViolationException(string message, int exitCode = Run.Wrong) : Exception(message)
{
    public int ExitCode => exitCode;
}

/// <summary>One run: its settings, its clock, what it has counted, and its first violation.</summary>
internal sealed class Run(string root, string folder, int seed, TimeSpan time, string[] onlyFaults, string python)
{
    /// <summary>Exit codes: something did not work; a write is lost, or an answer, a state or a log is wrong.</summary>
    public const int Failed = 1, Wrong = 4;

    /// <summary>Limit of every request. It is long so that a loaded machine fails no run.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    /// <summary>Limit of reaching a state, which may take several requests and the start of a process.</summary>
    public static readonly TimeSpan WaitMax = 3 * Deadline;

    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentDictionary<string, long> _counts = new();
    private ViolationException? _violation;

    public string Root => root;

    public string Folder => folder;

    public int Seed => seed;

    /// <summary>Further faults begin until this time has passed.</summary>
    public TimeSpan Time => time;

    /// <summary>Faults that must all occur, or <c>all</c>. Empty: the seed chooses a few.</summary>
    public string[] OnlyFaults => onlyFaults;

    /// <summary>A Python that has pyzmq; empty if there is none.</summary>
    public string Python => python;

    /// <summary>Whether the store has three groups, between which slots move.</summary>
    public bool IsSharded { get; init; }

    /// <summary>Whether the order pipeline runs instead of the load on keys.</summary>
    public bool HasTopics { get; init; }

    /// <summary>Whether <see cref="KafkaScenario"/> runs.</summary>
    public bool HasKafka { get; init; }

    /// <summary>Whether <see cref="StreamizScenario"/> runs in its place.</summary>
    public bool HasStreamiz { get; init; }

    /// <summary>Whether Streamiz uses transactions, or else <see cref="TransactionScenario"/> runs.</summary>
    public bool HasTransactions { get; init; }

    /// <summary>Whether <see cref="LargeBatchScenario"/> runs.</summary>
    public bool HasLargeBatches { get; init; }

    /// <summary>Whether <see cref="MishapScenario"/> runs.</summary>
    public bool HasMishaps { get; init; }

    /// <summary>Whether <see cref="TimerScenario"/> runs.</summary>
    public bool HasTimers { get; init; }

    /// <summary>Whether <see cref="SubscriptionScenario"/> runs.</summary>
    public bool HasSubscriptions { get; init; }

    /// <summary>Whether <see cref="DistanceScenario"/> runs.</summary>
    public bool HasFarLoggers { get; init; }

    /// <summary>The folder with the programs of an earlier release, which some of its servers run; null: none do.
    /// </summary>
    public string? OldPrograms { get; init; }

    /// <summary>Whether <see cref="ClientScenario"/> runs.</summary>
    public bool HasClients { get; init; }

    /// <summary>Whether <see cref="QueueScenario"/> runs.</summary>
    public bool HasQueues { get; init; }

    /// <summary>Whether <see cref="FloodScenario"/> runs.</summary>
    public bool HasFlood { get; init; }

    /// <summary>Whether <see cref="BucketScenario"/> runs.</summary>
    public bool HasBucket { get; init; }

    /// <summary>Whether <see cref="UnattendedScenario"/> runs in its place.</summary>
    public bool IsUnattended { get; init; }

    /// <summary>Whether the ports do without TLS and tokens.</summary>
    public bool HasPlainPorts => HasStreamiz
        ? PortAccess.Token is null
        : HasBucket || HasTransactions || HasLargeBatches || (HasKafka && seed % 2 == 0);

    /// <summary>Whether <see cref="IsolationScenario"/> runs alone.</summary>
    public bool IsIsolationOnly { get; init; }

    /// <summary>Whether <see cref="StarvationScenario"/> runs alone.</summary>
    public bool IsStarvationOnly { get; init; }

    /// <summary>Null unless <see cref="SoakScenario"/> runs.</summary>
    public Soak? Soak { get; init; }

    public TimeSpan Now => _clock.Elapsed;

    /// <summary>Cancelled at the first violation and at the end.</summary>
    public CancellationToken Stop => _stop.Token;

    public ViolationException? Violation => _violation;

    public IReadOnlyDictionary<string, long> Counts => _counts;

    public void Say(string text) => Console.WriteLine($"{Now.TotalSeconds,6:F1} s  {text}");

    public void Count(string what) => _counts.AddOrUpdate(what, 1, (_, count) => count + 1);

    public void Fail(ViolationException violation)
    {
        if (!_stop.IsCancellationRequested)
            Interlocked.CompareExchange(ref _violation, violation, null);
        End();
    }

    public void End() => _ = _stop.CancelAsync();

    /// <summary>Each user has its own generator, so that timing does not change the choices of others.</summary>
    public Random RandomFor(string user) => new(user.Aggregate(seed, (hash, letter) => (hash * 31) + letter));

    /// <summary>Paces a load, or lets a fault last. No check depends on its length.</summary>
    public Task PauseAsync(int milliseconds) => Task.Delay(milliseconds, Stop);

    /// <summary>The load of a slow handler, in its own process. No check depends on its length.</summary>
    public static Task WorkAsync(int milliseconds) => Task.Delay(milliseconds);

    /// <summary>The same for work that keeps its thread.</summary>
    public static void Block(int milliseconds) => Thread.Sleep(milliseconds);

    public Task UntilAsync(string what, Func<bool> holds) => UntilAsync(what, () => Task.FromResult(holds()));

    public Task UntilAsync(string what, Func<Task<bool>> holds) =>
        UntilClearAsync(what, async () => await holds() ? null : "it does not hold");

    /// <summary>Waits until a function names no obstacle. The last obstacle explains a timeout.</summary>
    public async Task UntilClearAsync(string what, Func<Task<string?>> obstacle, int exitCode = Failed)
    {
        TimeSpan end = Now + WaitMax;
        while (await obstacle() is { } reason)
        {
            if (Now > end)
                throw new ViolationException($"waited {WaitMax.TotalSeconds} s until {what}: {reason}", exitCode);
            await PauseAsync(150);
        }
    }

    /// <summary>Runs work in the background. Any exception fails the run.</summary>
    public Task Spawn(string name, Func<Task> work) => Task.Run(async () =>
    {
        try
        {
            await work();
        }
        catch (Exception error)
        {
            Fail(error is ViolationException known
                ? new($"{name}: {known.Message}", known.ExitCode)
                : new($"{name}: {error}", Failed));
        }
    });

    /// <summary>Waits for all tasks, and cancels the others when one fails.</summary>
    public async Task AllAsync(params IEnumerable<Task> tasks)
    {
        await Task.WhenAll(tasks.Select(task => Spawn("the scenario", () => task)));
        Stop.ThrowIfCancellationRequested();
    }

    public static void Expect(bool holds, string violation, int exitCode = Wrong)
    {
        if (!holds)
            throw new ViolationException(violation, exitCode);
    }
}
