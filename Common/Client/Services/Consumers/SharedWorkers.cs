using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Runs the jobs of a hosted consumer that is shared, and reports its health.</summary>
internal sealed class SharedWorkers : IConsumerWorkers, IJobHandler
{
    private readonly ConsumerContext _context;
    private readonly IDelivery _delivery;
    private readonly JobRunner _runner;

    public SharedWorkers(ConsumerContext context, IDelivery delivery)
    {
        _context = context;
        _delivery = delivery;
        HostedConsumerOptions options = context.Options;
        var worker = new WorkerOptions(context.Topic.Name, context.Name)
        {
            Concurrency = options.Concurrency ?? HostedConsumerOptions.DefaultConcurrency,
            Order = JobOrders.Of(options.Fifo, options.OrderByKey),
            Tries = options.Tries,
            RetryDelay = options.RetryDelay,
            RetryFor = options.RetryFor,
            Lease = options.Lease,
            Timeout = options.Timeout,
            BeginsAtEnd = options.BeginsAtEnd,
        };
        _runner = new JobRunner(context.Requests, worker, options.DeadLetterTopic!, this);
    }

    public bool CanHang => true;

    public Task RunAsync() => _runner.RunAsync(_context.Stopping, _context.Aborted);

    public Task LeaveAsync() => _runner.LeaveAsync();

    public async Task<FailedAttempt?> HandleAsync(StoredMessage message, HeldJob job)
    {
        var claim = new JobClaim(job);
        try
        {
            FailedAttempt? failure =
                await _delivery.TryAsync(message, job.Attempt, claim, _context.Stopping).ConfigureAwait(false);
            if (failure is null)
                _context.Health.Succeeded();
            return failure;
        }
        finally
        {
            _context.Health.Clear(claim);
        }
    }

    public void Retries(StoredMessage message, TimeSpan delay, FailedAttempt failure) =>
        _context.Health.JobFailed(message, delay, failure.Error);

    public void GaveUp(StoredMessage message, FailedAttempt failure) =>
        _context.Health.GaveUp(message, _context.Options.DeadLetterTopic!, failure.Error);

    public void Report(string? hindrance, ChorusClientException? outage)
    {
        if (outage is not null)
            _context.Health.Waits(this, outage.Message);
        else if (hindrance is not null)
            _context.Health.Waits(this, hindrance, isStalled: false);
        else
            _context.Health.Clear(this);
    }
}
