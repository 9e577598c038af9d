using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A client and its time for a member, on the scheduler of leases.</summary>
/// <remarks>The application's own client may block, so its requests get the thread pool.</remarks>
internal sealed class MemberHost(ICommandClient client) : IMemberHost
{
    private readonly ClientContext _context = ClientContext.Of(client);

    /// <summary>The client for <see cref="Renew"/>, if that has its own.</summary>
    public ICommandClient? Renewer { get; init; }

    /// <inheritdoc/>
    public long NowMs => _context.Time.NowMs();

    /// <inheritdoc/>
    public void After(long delayMs, Action action) =>
        _ = _context.Leases.CreateTimer(
            _ => action(), null, TimeSpan.FromMilliseconds(delayMs), Timeout.InfiniteTimeSpan);

    /// <inheritdoc/>
    public void BeforeSending(Action action)
    {
        // The application's own client must see the caller's context, such as its trace.
        if (_context.MayBlock)
            action();
        else
            _context.Leases.Post(action);
    }

    /// <inheritdoc/>
    public void Write(byte[] command, Action<ClientResult> done) => Send(client, command, isWrite: true, done);

    /// <inheritdoc/>
    public void Renew(byte[] command, Action<ClientResult> done) =>
        Send(Renewer ?? client, command, isWrite: true, done);

    /// <inheritdoc/>
    public void Read(byte[] query, Action<ClientResult> done) => Send(client, query, isWrite: false, done);

    private void Send(ICommandClient via, byte[] request, bool isWrite, Action<ClientResult> done)
    {
        async Task ExchangeAsync() => done(await SendAsync(via, request, isWrite).ConfigureAwait(false));
        if (_context.MayBlock)
            _ = Task.Run(ExchangeAsync);
        else
            _context.Leases.Post(() => _ = ExchangeAsync());
    }

    private static async Task<ClientResult> SendAsync(ICommandClient via, byte[] request, bool isWrite)
    {
        try
        {
            return await (isWrite ? via.WriteAsync(request) : via.ReadAsync(request)).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The client is closed, or a test cluster has failed.
            return new ClientResult(Code.BadRequest, default, 0, error.Message, "");
        }
    }
}
