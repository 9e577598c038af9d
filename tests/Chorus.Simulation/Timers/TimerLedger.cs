using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Timers;

/// <summary>A timer of the model.</summary>
/// <param name="Step">What has set it.</param>
/// <param name="DueMicros">Its next run.</param>
internal sealed record ModelTimer(TopicStep Step, long DueMicros)
{
    public TopicMessage Message => TopicMessages.Parser.ParseFrom(Step.Messages).Messages[0];

    public long ShownMicros => Step.Timer.Wall?.UntilMicros ?? DueMicros;
}

/// <summary>
/// The timers that the committed commands have set. It knows no serial numbers: it takes a timer for fired when its
/// message reaches a file, and compares what is left with the state after every command.
/// </summary>
internal sealed class TimerLedger : IMessageSink
{
    private const long Second = 1_000_000;

    // Less than a timer takes beside its message.
    private const int TimerBytes = 250;

    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly TimerOptions _options;
    private readonly VersionLedger _versions;
    private readonly Situations _seen;
    private readonly List<(ExtentKey Key, TopicMessage Message)> _published = [];
    private readonly HashSet<string> _refusing = [];
    private readonly Dictionary<string, int> _fires = [];

    public TimerLedger(Cluster cluster)
    {
        SimulationContext context = cluster.Context;
        _cluster = cluster;
        _context = context;
        _options = TimerWorkload.OptionsOf(context.Run);
        _seen = context.Invariants.Situations;
        _versions = new VersionLedger(_seen);
        context.Applied.Observer = Apply;
        State.Sink = this;
    }

    /// <summary>The timers that wait.</summary>
    public Dictionary<(string Topic, string Name), ModelTimer> Timers { get; } = [];

    /// <summary>The names of the timers that have fired, in order.</summary>
    public List<string> Fired { get; } = [];

    /// <summary>The time of the last command.</summary>
    public long TimeMicros { get; private set; }

    public TopicState State => _context.Applied.Store.Topics;

    /// <summary>The number of FIRE commands for a topic.</summary>
    public int FiresOf(string topic) => _fires.GetValueOrDefault(topic);

    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        _context.Files!.Append(key, position, header, messages, copies);
        foreach (TopicMessage message in TopicMessages.Parser.ParseFrom(messages).Messages)
        {
            if (HeaderOf(message, TimerRules.NameHeader) is not null)
                _published.Add((key, message));
        }
    }

    public void Remove(Extent extent, LogIndex index) => _context.Files!.Remove(extent, index);

    private static string? HeaderOf(TopicMessage message, string name) =>
        message.Headers.SingleOrDefault(header => header.Name.ToStringUtf8() == name)?.Value.ToStringUtf8();

    private static void Require(bool holds, string rule, object detail)
    {
        if (!holds)
            throw new Violation(rule, $"{detail}");
    }

    private void Apply(ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        TimeMicros = timeMicros;
        _context.Files!.EndCommand(index);
        _versions.Apply(index, applied);
        if (new StoreCommand(applied.Command).ReadTopicSteps()?.Steps is not { } steps)
            return;
        if (steps[0].Kind == Kind.Fire)
            _fires[steps[0].Topic] = FiresOf(steps[0].Topic) + 1;
        if (applied.Code == Code.Ok)
        {
            foreach ((TopicStep step, TopicResult result) in steps.Zip(ResultsOf(applied)))
                Apply(step, result);
        }
        else if (steps[0].Kind == Kind.Fire)
        {
            Require(_refusing.Add(steps[0].Topic), "a topic that refuses timers gets no records", steps[0]);
        }
        Require(_published.Count == 0, "only a FIRE publishes a timer", index);
        Compare();
    }

    private static IEnumerable<TopicResult> ResultsOf(AppliedLog.Applied applied) =>
        TopicReply.Parser.ParseFrom(applied.Answer).Results;

    private void Apply(TopicStep step, TopicResult result)
    {
        _refusing.Remove(step.Topic);
        switch (step.Kind)
        {
            case Kind.Schedule:
                Set(step, result);
                break;
            case Kind.Cancel:
                int cancelled = RemoveAll(step.Topic, name => name == step.Timer.Name
                    || (step.Timer.Prefix && name.StartsWith(step.Timer.Name, StringComparison.Ordinal)));
                Require(result.RemovedTimers == cancelled, "a cancel says whether it came in time", step);
                break;
            case Kind.Delete:
                _seen.NoteIf(RemoveAll(step.Topic, _ => true) > 0, Situation.TimersDeletedWithTopic);
                break;
            case Kind.Fire:
                Fire(step);
                break;
        }
    }

    private int RemoveAll(string topic, Predicate<string> matches) =>
        Timers.Keys.Where(key => key.Topic == topic && matches(key.Name)).ToArray().Count(Timers.Remove);

    private void Set(TopicStep step, TopicResult result)
    {
        TimerStep timer = step.Timer;
        ModelTimer? old = Timers.GetValueOrDefault((step.Topic, timer.Name));
        long dueMicros = timer switch
        {
            { HasDelayMicros: true } => TimeMicros + timer.DelayMicros,
            { HasAtMicros: true } => timer.AtMicros,
            _ => timer.FirstMicros,
        };
        if (timer.HasCron && old is not null && (old.Step.Timer.Cron, old.Step.Timer.Zone) == (timer.Cron, timer.Zone))
        {
            _seen.NoteIf(old.DueMicros <= TimeMicros, Situation.DueCronSetAgain);
            bool correctsWrongClock = TimeMicros < dueMicros && dueMicros < old.DueMicros;
            dueMicros = correctsWrongClock ? dueMicros : old.DueMicros;
        }
        var set = new ModelTimer(step, dueMicros);
        Require(dueMicros > 0 && result.DueMicros == set.ShownMicros, "a timer is due when it was set for", step);
        Require(result.RemovedTimers == (old is null ? 0 : 1), "a timer replaces the one of its name", step);
        Timers[(step.Topic, timer.Name)] = set;
    }

    private void Fire(TopicStep step)
    {
        int[] sizes = [0, .. _published.Select(one => one.Message.Value.Length)];
        Require(
            step.Fired.Count <= _options.RoundCountMax && sizes.Sum() - sizes.Max() <= _options.RoundBytes,
            "a round keeps to its limits", step);
        _seen.NoteIf(_published.Count < step.Fired.Count, Situation.TimerChangedUnderFire);
        foreach ((ExtentKey key, TopicMessage message) in _published)
        {
            string name = HeaderOf(message, TimerRules.NameHeader)!;
            Require(Timers.Remove((step.Topic, name), out ModelTimer? timer), "only a waiting timer fires", step);
            CheckMessage(timer!, key, message);
            _seen.Note(Situation.TimerFired);
            Fired.Add(name);
            if (!timer!.Step.Timer.HasCron)
                continue;
            // All expressions of the workload run every second.
            long nextMicros = step.Fired.Single(fired => fired.Name == name).NextMicros;
            Require(
                nextMicros > timer.DueMicros && HasDateCome(nextMicros - Second) && nextMicros % Second == 0,
                "a cron timer goes on with its next run", step);
            _seen.NoteIf(nextMicros > timer.DueMicros + Second, Situation.CronRunsMerged);
            Timers[(step.Topic, name)] = timer with { DueMicros = nextMicros };
        }
        _published.Clear();
        foreach (FiredTimer moved in step.Fired.Where(fired => fired.Postpones))
            Postpone(step.Topic, moved);
    }

    private void Postpone(string topic, FiredTimer moved)
    {
        // It may have been cancelled or replaced meanwhile.
        if (State.Timers.Find(State.Find(topic)!, moved.Name)?.DueMicros != moved.NextMicros)
            return;
        ModelTimer timer = Timers[(topic, moved.Name)];
        Require(moved.NextMicros <= timer.ShownMicros, "a delay moves only up to its end by the clocks", timer);
        Timers[(topic, moved.Name)] = timer with { DueMicros = moved.NextMicros };
    }

    // A date may fire before the log has reached it, but then only by the clocks of a majority. Since the leader has
    // looked, clocks may have been set back, and a voter may have come or gone.
    private bool HasDateCome(long dateMicros)
    {
        if (dateMicros <= TimeMicros)
            return true;
        int reached = _cluster.Nodes.Count(node => node.Clock.LatestUnixMicros >= dateMicros);
        return dateMicros - TimeMicros <= LogClock.PauseMicrosMax
            && 2 * reached >= _context.Invariants.Members.Voters.Count;
    }

    private void CheckMessage(ModelTimer timer, ExtentKey key, TopicMessage message)
    {
        bool isDue = timer.Step.Timer.HasDelayMicros ? timer.DueMicros <= TimeMicros : HasDateCome(timer.DueMicros);
        Require(isDue, "no timer fires early", timer);
        Require(
            message.Value == timer.Message.Value && message.Key == timer.Message.Key
                && HeaderOf(message, TimerRules.DueHeader) == TimerRules.TextOf(timer.ShownMicros),
            "a timer publishes its message", timer);
        Topic topic = State.Find(timer.Step.Topic)!;
        int hash = topic.Settings.Partitioner == Partitioner.Murmur2
            ? Murmur2.Of(message.Key.Span)
            : ShardSlots.Of(message.Key.Span);
        int partition = message.HasKey ? hash % topic.Partitions.Length : key.Partition;
        Require(key.Files == topic.Files && key.Partition == partition, "a key chooses the partition", timer);
    }

    private void Compare()
    {
        foreach (((string topic, string name), ModelTimer timer) in Timers)
        {
            TimerInfo? kept = State.Find(topic) is { } found ? State.Timers.Find(found, name) : null;
            Require(kept?.DueMicros == timer.DueMicros, "a timer is kept until it fires", timer);
        }
        Require(State.Timers.Count == Timers.Count, "the state has only the timers that wait", State.Timers.Count);
        long bytes = Timers.Values.Sum(timer => timer.Step.Messages.Length + TimerBytes);
        long quotaBytes = _context.Plan.MemoryQuotaBytes;
        Require(quotaBytes == 0 || bytes <= quotaBytes, "timers are within the quota", bytes);
    }
}
