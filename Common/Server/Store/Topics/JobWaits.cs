using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Store;

/// <summary>
/// Holds the questions of idle workers until there is a job, so that they write nothing to the log. It wakes only as
/// many as there are jobs for, those first that have waited longest. Needs the lock of the state.
/// </summary>
internal sealed class JobWaits(
    TopicState state, LookAheadLimit lookAhead, Responder responder, int requestsMax, Func<bool> isLagging,
    IClock clock)
{
    private const long LookMicros = 20_000;

    // How long jobs are kept for a worker that was woken. It may have died.
    private const long OfferMicros = 100_000;

    private readonly Dictionary<(string Topic, string Consumer), Line> _lines = [];
    private readonly HashSet<Topic> _changed = [];

    // A question that waits counts as a request of the replica, and must leave room for others.
    private readonly int _waitingMax = requestsMax / 4;
    private int _count;
    private long _lookAtMicros;

    /// <summary>Answers a question, or keeps it for <see cref="Work"/>.</summary>
    public void Take(in ReplyTarget target, string topic, TopicFetch fetch)
    {
        JobQueue? queue = Find((topic, fetch.Consumer));
        if (queue is null)
            ReplyMissing(target, topic);
        else if (fetch.WaitMs > 0 && _count < _waitingMax)
            Wait(target, queue, fetch);
        else if (queue.CountAvailable(fetch.TakesSuspect) > 0 is var hasJobs && (hasJobs || fetch.WaitMs == 0))
            Reply(target, queue.Topic.Epoch, hasJobs, hasJobs ? null : queue);
        else
            responder.Fail(target, Code.Overloaded, $"{_waitingMax} workers are waiting here", "Use another replica");
    }

    /// <summary>A topic may have new jobs.</summary>
    public void Note(Topic topic)
    {
        if (_count > 0)
            _changed.Add(topic);
    }

    /// <summary>Once a round of the loop, after applying.</summary>
    public void Work()
    {
        if (_lines.Count == 0)
            return;
        long now = clock.MonotonicMicros;
        foreach (JobQueue queue in _changed.SelectMany(topic => topic.Queues))
        {
            if (_lines.TryGetValue((queue.Topic.Name, queue.Name), out Line? line))
                Offer(queue, line, now);
        }
        _changed.Clear();
        if (now < _lookAtMicros)
            return;
        _lookAtMicros = now + LookMicros;
        foreach (((string Topic, string Consumer) key, Line line) in _lines.ToArray())
        {
            JobQueue? queue = Find(key);
            if (queue is not null)
                Offer(queue, line, now);
            Dismiss(line, queue, worker => queue is null || now >= worker.EndMicros || worker.IsGone);
            if (line.Workers.Count == 0 && now >= line.OfferEndMicros)
                _lines.Remove(key);
        }
    }

    private string HindranceOf(JobQueue? queue) => queue switch
    {
        null => "",
        { IsPaused: true } => JobRules.PausedText(queue.Topic.Name, queue.Name),
        _ => (ConsumerLimits.OfOpenJobs(queue) ?? lookAhead.TroubleOf(queue)) is { } trouble
            ? $"{trouble.Text}. {trouble.Cure}"
            : "",
    };

    private JobQueue? Find((string Topic, string Consumer) key) =>
        state.Find(key.Topic)?.Consumers.GetValueOrDefault(key.Consumer)?.Queue;

    private void Wait(in ReplyTarget target, JobQueue queue, TopicFetch fetch)
    {
        if (!_lines.TryGetValue((queue.Topic.Name, queue.Name), out Line? line))
            _lines[(queue.Topic.Name, queue.Name)] = line = new Line();
        long endMicros = clock.MonotonicMicros + (Math.Min(fetch.WaitMs, TopicLimits.WaitMsMax) * 1_000L);
        line.Workers.AddLast(
            new Worker(target, queue.Topic.Epoch, Math.Max(1, fetch.Count), fetch.TakesSuspect, endMicros));
        _count++;
        _changed.Add(queue.Topic);
    }

    private void Offer(JobQueue queue, Line line, long now)
    {
        long offered = now < line.OfferEndMicros ? Math.Max(0, line.OfferedUntil - queue.TakenCount) : 0;
        long plain = queue.CountAvailable(withSuspects: false);
        long all = queue.CountAvailable(withSuspects: true);
        for (LinkedListNode<Worker>? node = line.Workers.First; node is not null && offered < all;)
        {
            LinkedListNode<Worker>? next = node.Next;
            Worker worker = node.Value;
            long share = Math.Max(0, plain - offered) + (worker.TakesSuspect && all > plain ? 1 : 0);
            if (share > 0 && !worker.IsGone)
            {
                offered += Math.Min(share, worker.Count);
                line.OfferedUntil = queue.TakenCount + offered;
                line.OfferEndMicros = now + OfferMicros;
                Answer(line, node, hasJobs: true);
            }
            node = next;
        }
    }

    private void Dismiss(Line line, JobQueue? queue, Func<Worker, bool> isOver)
    {
        for (LinkedListNode<Worker>? node = line.Workers.First; node is not null;)
        {
            LinkedListNode<Worker>? next = node.Next;
            if (isOver(node.Value))
                Answer(line, node, hasJobs: false, queue);
            node = next;
        }
    }

    private void Answer(Line line, LinkedListNode<Worker> node, bool hasJobs, JobQueue? idle = null)
    {
        line.Workers.Remove(node);
        _count--;
        Reply(node.Value.Target, node.Value.Epoch, hasJobs, idle);
    }

    private void ReplyMissing(in ReplyTarget target, string topic) =>
        Reply(target, new TopicPage { State = state.Find(topic) is null ? PageState.NoTopic : PageState.Ok });

    private void Reply(in ReplyTarget target, ulong epoch, bool hasJobs, JobQueue? idle) => Reply(target, new TopicPage
    {
        TopicId = epoch,
        HasJobs = hasJobs,
        Hindrance = HindranceOf(idle),
        Fifo = idle is { IsFifo: true },
        ByKey = idle is { Order: JobOrder.Key },
        AwaitsKeys = idle is { AwaitsKeys: true },
    });

    // The time of the request is not measured: waiting is what the worker asked for.
    private void Reply(in ReplyTarget target, TopicPage page)
    {
        page.Lagging = isLagging();
        responder.Reply(target with { TakenAtMicros = 0 }, Code.Ok, page.ToByteArray(), 0);
    }

    private sealed record Worker(ReplyTarget Target, ulong Epoch, uint Count, bool TakesSuspect, long EndMicros)
    {
        public bool IsGone => Target.Connection.Traffic is { IsEnded: true };
    }

    // The workers of one consumer.
    private sealed class Line
    {
        public LinkedList<Worker> Workers { get; } = [];

        /// <summary>The <see cref="JobQueue.TakenCount"/> at which all that were woken have their jobs.</summary>
        public long OfferedUntil { get; set; }

        public long OfferEndMicros { get; set; }
    }
}
