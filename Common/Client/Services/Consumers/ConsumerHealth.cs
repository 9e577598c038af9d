using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>What holds up the parts of a consumer, for its health check and its log. Event ids 3210 to 3219.</summary>
internal sealed partial class ConsumerHealth(ConsumerRegistration registration, ILogger logger)
{
    private const long RemindMs = 10_000;

    // Single failures are normal. So many without a success between them look like an outage.
    private const int FailuresInRowMin = 5;

    // Other workers may do the retries, so that this one never sees a success.
    private const long FailuresLastMs = 300_000;

    private readonly ConcurrentDictionary<object, (bool IsStalled, string Text)> _problems = new();
    private readonly string _name = $"consumer {registration.Name} of topic {registration.Topic}";
    private long _quietUntilMs = long.MinValue;
    private long _failuresInRow;
    private long _failingUntilMs;

    /// <summary>The consumer.</summary>
    public ConsumerRegistration Registration => registration;

    /// <summary>The client's clock, from the start of the consumer on.</summary>
    public TimeProvider Time { private get; set; } = TimeProvider.System;

    /// <summary>The problems that last.</summary>
    public IEnumerable<(bool IsStalled, string Text)> Problems
    {
        get
        {
            long failures = Volatile.Read(ref _failuresInRow);
            return failures >= FailuresInRowMin && Time.NowMs() < Volatile.Read(ref _failingUntilMs)
                ? _problems.Values.Append((false, $"{_name}: its last {failures} attempts have all failed"))
                : _problems.Values;
        }
    }

    /// <summary>Notes a problem of a part without logging it.</summary>
    public void Set(object part, string problem, bool isStalled = true) =>
        _problems[part] = (isStalled, $"{_name}: {problem}");

    /// <summary>The part has no problem any more.</summary>
    public void Clear(object part) => _problems.TryRemove(part, out _);

    /// <summary>The part waits. All partitions meet an outage at once, so it is logged only now and then.</summary>
    public void Waits(object part, string cause, bool isStalled = true)
    {
        Set(part, cause, isStalled);
        if (Time.NowMs() < Volatile.Read(ref _quietUntilMs))
            return;
        Volatile.Write(ref _quietUntilMs, Time.NowMs() + RemindMs);
        LogWaiting(logger, _name, cause);
    }

    /// <summary>The consumer is new, and begins after some trimmed messages.</summary>
    public void Omits(string messages) => logger.HistoryOmitted(registration.Name, registration.Topic, messages);

    /// <summary>A handler has not returned in time.</summary>
    public void TimedOut(object part, StoredMessage message)
    {
        Set(part, $"the handler of message {message.Offset} of partition {message.Partition} is past its timeout");
        LogTimedOut(logger, _name, message.Offset, message.Partition);
    }

    /// <summary>A handler has failed, and will be called again.</summary>
    public void Retries(object part, StoredMessage message, TimeSpan delay, Exception error)
    {
        Set(
            part, $"message {message.Offset} of partition {message.Partition} is being retried",
            isStalled: TopicResponses.IsOutage(error));
        JobFailed(message, delay, error);
    }

    /// <summary>The same for a job, which any worker may get next.</summary>
    public void JobFailed(StoredMessage message, TimeSpan delay, Exception error)
    {
        CountFailure(delay);
        LogRetry(logger, error, _name, message.Offset, message.Partition, delay);
    }

    /// <summary>A dead letter is committed.</summary>
    public void GaveUp(StoredMessage message, string deadLetters, Exception error)
    {
        CountFailure(TimeSpan.Zero);
        LogDeadLetter(logger, error, _name, message.Offset, message.Partition, deadLetters);
    }

    /// <summary>An attempt has not failed.</summary>
    public void Succeeded()
    {
        // Most calls then only read what all handlers share.
        if (Volatile.Read(ref _failuresInRow) != 0)
            Volatile.Write(ref _failuresInRow, 0);
    }

    /// <summary>A handler has added an effect after it had returned.</summary>
    public void LateEffect(Exception error) => LogLateEffect(logger, error, _name);

    /// <summary>The member has other partitions than before.</summary>
    public void Assigned(string partitions) => LogAssigned(logger, _name, partitions);

    /// <summary>This host has another kind of handler for the same consumer, which is most likely a mistake.</summary>
    public void SharesMessages(ConsumerRegistration rival) =>
        LogShared(logger, _name, registration.HandlerType.Name, rival.HandlerType.Name);

    /// <summary>The consumer cannot go on.</summary>
    public void Failed(Exception error)
    {
        Set(this, error.Message);
        string cure = error is TopicGapException gap
            ? $". Set OnGap, or run Client consumer reset {registration.Topic} {registration.Name} -to start "
                + $"-partition {gap.Partition}"
            : "";
        LogFailure(logger, error, _name, error.Message + cure);
    }

    private void CountFailure(TimeSpan delay)
    {
        Volatile.Write(ref _failingUntilMs, Time.NowMs() + (long)delay.TotalMilliseconds + FailuresLastMs);
        Interlocked.Increment(ref _failuresInRow);
    }

    [LoggerMessage(3210, LogLevel.Information, "{Name} has the partitions [{Partitions}]")]
    private static partial void LogAssigned(ILogger logger, string name, string partitions);

    [LoggerMessage(3211, LogLevel.Warning, "{Name} waits: {Cause}")]
    private static partial void LogWaiting(ILogger logger, string name, string cause);

    [LoggerMessage(3212, LogLevel.Warning,
        "{Name} has failed at message {Offset} of partition {Partition}, and tries again in {Delay}")]
    private static partial void LogRetry(
        ILogger logger, Exception error, string name, long offset, int partition, TimeSpan delay);

    [LoggerMessage(3213, LogLevel.Error, "{Name} has moved message {Offset} of partition {Partition} to {DeadLetters}")]
    private static partial void LogDeadLetter(
        ILogger logger, Exception error, string name, long offset, int partition, string deadLetters);

    [LoggerMessage(3214, LogLevel.Error,
        "{Name} has cancelled the handler of message {Offset} of partition {Partition} at its timeout. It makes no "
            + "other call for that message until the handler ends")]
    private static partial void LogTimedOut(ILogger logger, string name, long offset, int partition);

    [LoggerMessage(3215, LogLevel.Error, "{Name} has a handler that returns before its work is done")]
    private static partial void LogLateEffect(ILogger logger, Exception error, string name);

    [LoggerMessage(3216, LogLevel.Critical, "{Name} cannot go on, and stops the host: {Why}")]
    private static partial void LogFailure(ILogger logger, Exception error, string name, string why);

    [LoggerMessage(3217, LogLevel.Warning,
        "{Name} has two handlers, so {Handler} does not get the messages that {Other} gets. If both need all, give "
            + "each handler a consumer name of its own")]
    private static partial void LogShared(ILogger logger, string name, string handler, string other);
}
