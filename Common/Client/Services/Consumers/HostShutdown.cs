using Microsoft.Extensions.Options;

namespace Chorus.Common.Client;

/// <summary>How long handlers may go on once their host has begun to stop.</summary>
internal static class HostShutdown
{
    // By name, because that package would bring all providers of configuration and logging into every client.
    private const string HostOptions = "Microsoft.Extensions.Hosting.HostOptions, Microsoft.Extensions.Hosting";
    private const string Service =
        $"Microsoft.Extensions.Options.IOptions`1[[{HostOptions}]], Microsoft.Extensions.Options";

    private static readonly TimeSpan MarginMax = TimeSpan.FromSeconds(5);

    /// <summary>
    /// A little less than the host's <c>ShutdownTimeout</c>. Its default is also when Kubernetes kills the process,
    /// which must have given its messages back by then.
    /// </summary>
    /// <returns>Null if the host has no such limit.</returns>
    public static TimeSpan? FinishTimeOf(IServiceProvider services)
    {
        if (Type.GetType(Service) is not { } service || services.GetService(service) is not IOptions<object> options)
            return null;
        object? value = Type.GetType(HostOptions)?.GetProperty("ShutdownTimeout")?.GetValue(options.Value);
        return value is TimeSpan { Ticks: > 0, TotalMilliseconds: < int.MaxValue } timeout
            ? timeout - RetrySchedule.Min(timeout / 6, MarginMax)
            : null;
    }
}
