using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Real time and a real client for a member, on the lease thread.</summary>
/// <remarks>Other clients, such as that of a test cluster, may block, so they get the thread pool.</remarks>
internal sealed class MemberHost(ICommandClient client) : IMemberHost
{
    private readonly LeaseScheduler? _leases = client is RoutedClient ? LeaseThread.Shared : null;

    /// <inheritdoc/>
    public long NowMs => Environment.TickCount64;

    /// <inheritdoc/>
    public void After(long delayMs, Action action)
    {
        TimeSpan delay = TimeSpan.FromMilliseconds(delayMs);
        if (_leases is null)
            _ = Task.Delay(delay).ContinueWith(_ => action(), TaskScheduler.Default);
        else
            _ = _leases.CreateTimer(_ => action(), null, delay, Timeout.InfiniteTimeSpan);
    }

    /// <inheritdoc/>
    public void Write(byte[] command, Action<ClientResult> done) => Send(command, isWrite: true, done);

    /// <inheritdoc/>
    public void Read(byte[] query, Action<ClientResult> done) => Send(query, isWrite: false, done);

    private void Send(byte[] request, bool isWrite, Action<ClientResult> done)
    {
        async Task ExchangeAsync() => done(await SendAsync(request, isWrite).ConfigureAwait(false));
        if (_leases is null)
            _ = Task.Run(ExchangeAsync);
        else
            _leases.Post(() => _ = ExchangeAsync());
    }

    private async Task<ClientResult> SendAsync(byte[] request, bool isWrite)
    {
        try
        {
            return await (isWrite ? client.WriteAsync(request) : client.ReadAsync(request)).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The client is closed, or a test cluster has failed.
            return new ClientResult(Code.BadRequest, default, 0, error.Message, "");
        }
    }
}
