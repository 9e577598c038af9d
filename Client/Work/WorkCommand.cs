using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Work;

/// <summary><c>work</c>.</summary>
internal sealed class WorkCommand(CommandContext context)
{
    private const double HourSeconds = 3_600;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LeaveTime = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan CleanUpTime = TimeSpan.FromSeconds(6);
    private static readonly TimeSpan CleanUpPause = TimeSpan.FromMilliseconds(20);

    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();

    private readonly ProgramArgument _command = new("COMMAND")
    {
        Description = "a program and its arguments, after --",
        Arity = ArgumentArity.OneOrMore,
    };

    private readonly FlagOption<string?> _consumer = Flag.Value<string?>(
        "consumer", "NAME", "the shared consumer; it is created if it is missing",
        text => TopicWords.Name("consumer", text), null, null).WithoutVariable().AsRequired();

    private readonly FlagOption<int> _parallel =
        Flag.Integer("parallel", "N", "commands that run at once", 1, 1, JobRules.CountMax).WithoutVariable();

    private readonly FlagOption<bool> _orderByKey = Flag.Switch(
        "order-by-key", "run the jobs of each key in order: create such a queue, and fail if the consumer is not one")
        .WithoutVariable();

    private readonly FlagOption<bool> _fifo = Flag.Switch(
        "fifo", "run the jobs of each partition in order: create a FIFO queue, and fail if the consumer is not one")
        .WithoutVariable();

    private readonly FlagOption<int?> _tries = Flag.Value<int?>(
        "tries", "N", "attempts before a job becomes a dead letter",
        text => Flag.ParseInteger("tries", text, 1, int.MaxValue), null,
        $"{WorkerOptions.DefaultTries}, and no limit in a queue with order").WithoutVariable();

    private readonly FlagOption<double> _retryDelay = Flag.Seconds(
        "retry-delay", "the delay after the first failure; it doubles with each, up to 64 times this",
        WorkerOptions.DefaultRetryDelay.TotalSeconds, 0, HourSeconds).WithoutVariable();

    private readonly FlagOption<double> _retryFor = Flag.Seconds(
        "retry-for", "retry a job for at least this long, such as 24h, with as many tries as that takes, and with "
            + "jitter; 0: only -tries counts", 0, 0, RetrySchedule.SpanMax.TotalSeconds).WithoutVariable();

    private readonly FlagOption<double> _grace = Flag.Seconds(
        "grace", "how long commands may go on after SIGTERM; then they are ended, and get their attempts back",
        24 * HourSeconds, 0, 24 * HourSeconds).WithoutVariable();

    private readonly FlagOption<double> _timeLimit = Flag.Seconds(
        "time-limit", "ends a command that runs longer, which fails its attempt", HourSeconds, 0.001, 24 * HourSeconds)
        .WithoutVariable();

    private readonly FlagOption<double> _lease = Flag.Seconds(
        "lease", "how long a job waits for a worker that has crashed", WorkerOptions.DefaultLease.TotalSeconds,
        TopicLimits.LeaseMsMin / 1_000.0, TopicLimits.LeaseMsMax / 1_000.0).WithoutVariable();

    private readonly FlagOption<string?> _deadLetters = Flag.Value<string?>(
        "dead-letters", "TOPIC", "gets the jobs that are given up (default: {TOPIC}.NAME.dead)",
        text => TopicWords.Name("topic", text), null, null).WithoutVariable();

    private readonly FlagOption<bool> _stopAtEnd = Flag.Switch(
        "stop-at-end", "stop when the consumer has no unfinished job; fail if this worker has made a dead letter")
        .WithoutVariable();

    public Command Create()
    {
        Command command = new Command(
            "work", "Runs a command for each job of a work queue, with the value on standard input. Exit code 0 "
                + "finishes the job, 65 makes it a dead letter, and any other retries it. Lines as for txn that the "
                + "command appends to the file $CHORUS_EFFECTS are applied with the acknowledgement, exactly once. "
                + "With the line 'postpone 30s' there, the job comes again after that time, and uses no attempt. "
                + "A job that fails keeps the end of the command's standard error, which consumer jobs shows. "
                + "SIGTERM lets the running commands finish.")
        {
            _topic, _command,
        }
            .WithFlags(
            [
                .. context.ClusterFlags, _consumer, _parallel, _orderByKey, _fifo, _tries, _retryDelay, _retryFor,
                _timeLimit, _grace, _lease, _deadLetters, _stopAtEnd,
            ])
            .WithExamples(
                new("Client work jobs -consumer mail -parallel 4 -retry-for 24h -- ./send.sh", "start any number"),
                new("Client work jobs -consumer mail -stop-at-end -- cat", "work off the backlog"));
        // Not Does: SIGTERM is the usual end of a worker, and its exit code is then 0.
        command.SetAction((parsed, stop) => TopicErrors.GuardAsync(RunAsync(parsed, stop)));
        return command;
    }

    private static async Task PrepareAsync(
        TopicOperations topics, WorkerOptions options, DeadLetterTopic deadLetters, CommandHandler handler)
    {
        for (int failures = 1; ; failures++)
        {
            try
            {
                await deadLetters.CheckAsync("-dead-letters topic", topics.Stop).ConfigureAwait(false);
                await topics.NoteOmittedJobsAsync(options.Topic, options.Consumer).ConfigureAwait(false);
                return;
            }
            catch (InvalidOperationException error)
            {
                throw ChorusException.Failed("dead_letters", $"the worker cannot start: {error.Message}");
            }
            catch (ChorusClientException error) when (TopicResponses.IsOutage(error))
            {
                handler.Report(hindrance: null, error);
            }
            long pauseMs = MemberRequests.PauseMsAfter(failures, (long)Pause.TotalMilliseconds);
            await Task.Delay(TimeSpan.FromMilliseconds(pauseMs), topics.Stop).ConfigureAwait(false);
        }
    }

    private static async Task AwaitEndAsync(TopicOperations topics, WorkerOptions options)
    {
        for (; ; await Task.Delay(Pause, topics.Stop).ConfigureAwait(false))
        {
            try
            {
                // On a queue that keeps no order, a worker that has asked for it fails by itself.
                if (await topics.FindConsumerAsync(options.Topic, options.Consumer).ConfigureAwait(false)
                    is { Jobs: { } jobs, Lag: 0 } && options.Order.Accepts(jobs.Order()))
                    return;
            }
            catch (ChorusClientException error) when (TopicResponses.IsOutage(error))
            {
                // The worker reports it.
            }
        }
    }

    // Returns whether it has seen the end of the queue.
    private static async Task<bool> WorkAsync(
        TopicOperations topics, WorkerOptions options, JobRunner runner, bool stopsAtEnd, TimeSpan grace)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(topics.Stop);
        using var abort = new CancellationTokenSource();
        using CancellationTokenRegistration deadline = topics.Stop.Register(() => abort.CancelAfter(grace));
        Task running = runner.RunAsync(stop.Token, abort.Token);
        try
        {
            bool isAtEnd = false;
            if (stopsAtEnd)
            {
                Task end = AwaitEndAsync(topics with { Stop = stop.Token }, options);
                await Task.WhenAny(running, end).ConfigureAwait(false);
                await stop.CancelAsync().ConfigureAwait(false);
                if (end.IsFaulted)
                    await end.ConfigureAwait(false);
                isAtEnd = end.IsCompletedSuccessfully;
            }
            await running.ConfigureAwait(false);
            return isAtEnd;
        }
        finally
        {
            await abort.CancelAsync().ConfigureAwait(false);
            await runner.LeaveAsync().WaitAsync(LeaveTime, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A script goes on after exit code 0 as if all jobs were done.
    private static void CheckComplete(WorkerOptions options, string deadLetters, int deadLetterCount, bool isAtEnd)
    {
        if (deadLetterCount > 0)
        {
            string words = $"{options.Topic} {options.Consumer}";
            string letters = Plural.Grouped(deadLetterCount, "dead letter");
            throw ChorusException.Failed(
                "dead_letters", $"this worker has made {letters} in {deadLetters}",
                $"Client consumer jobs {words} -state dead shows the errors. When they are fixed, run Client consumer "
                    + $"replay {words}");
        }
        if (!isAtEnd)
        {
            throw new ChorusException(
                ExitCodes.Interrupted, "interrupted", "the worker was stopped before the end of the queue",
                "Run it again for the remaining jobs");
        }
    }

    private async Task<int> RunAsync(ParseResult parsed, CancellationToken stop)
    {
        string[] words = parsed.GetRequiredValue(_command);
        if (words[0].Length == 0)
            throw ChorusException.Usage("the command must not be empty");
        string topic = TopicWords.Name("topic", parsed.GetRequiredValue(_topic));
        if (parsed.GetValue(_fifo) && parsed.GetValue(_orderByKey))
            throw ChorusException.Usage("a queue has one order", "Pass only one of -order-by-key and -fifo");
        var options = new WorkerOptions(topic, parsed.GetValue(_consumer)!)
        {
            Concurrency = parsed.GetValue(_parallel),
            Order = JobOrders.Of(parsed.GetValue(_fifo), parsed.GetValue(_orderByKey)),
            Tries = parsed.GetValue(_tries),
            RetryDelay = TimeSpan.FromSeconds(parsed.GetValue(_retryDelay)),
            RetryFor = TimeSpan.FromSeconds(parsed.GetValue(_retryFor)),
            Timeout = TimeSpan.FromSeconds(parsed.GetValue(_timeLimit)),
            Lease = TimeSpan.FromSeconds(parsed.GetValue(_lease)),
        };
        string deadLetters =
            parsed.GetValue(_deadLetters) ?? JobRules.DeadLettersOf(options.Topic, options.Consumer);
        if (deadLetters == options.Topic || TopicRules.CheckName("topic", deadLetters) is not null)
            throw ChorusException.Usage($"{deadLetters} cannot take the dead letters", "Name a topic in -dead-letters");

        using var processes = new JobProcesses(context.Terminal, words);
        // The jobs in hand are still settled after a signal.
        await using ClusterAccess cluster = context.Open(parsed, CancellationToken.None);
        var topics = new TopicOperations(
            context.Terminal, cluster, context.AnswerFor(parsed), context.KeyTextFor(parsed), stop);
        var handler = new CommandHandler(topics, options, deadLetters, processes);
        bool stopsAtEnd = parsed.GetValue(_stopAtEnd);
        bool isAtEnd = false;
        try
        {
            var letters = new DeadLetterTopic(topics.Cluster.Topics, deadLetters, options.Topic, options.Consumer);
            await PrepareAsync(topics, options, letters, handler).ConfigureAwait(false);
            TimeSpan grace = TimeSpan.FromSeconds(parsed.GetValue(_grace));
            var runner = new JobRunner(topics.Cluster.Topics, options, deadLetters, handler);
            isAtEnd = await WorkAsync(topics, options, runner, stopsAtEnd, grace).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // It has not begun to work.
        }
        finally
        {
            // Commands that were ended have some seconds to clean up, and their files must not stay behind.
            for (TimeSpan waited = TimeSpan.Zero; handler.IsBusy && waited < CleanUpTime; waited += CleanUpPause)
                await Task.Delay(CleanUpPause, CancellationToken.None).ConfigureAwait(false);
        }
        if (stopsAtEnd)
            CheckComplete(options, deadLetters, handler.DeadLetterCount, isAtEnd);
        return ExitCodes.Ok;
    }
}
