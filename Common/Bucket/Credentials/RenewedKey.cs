using Amazon.Runtime;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// Keeps the key of a source, and renews it in the background before it expires. One call of the source runs at a
/// time, and one that does not end is given up. Thread-safe.
/// </summary>
/// <param name="source">Hands out the keys.</param>
/// <param name="clock">Time.</param>
/// <param name="patience">How long a call of the source may take.</param>
internal sealed class RenewedKey(KeySource source, IClock clock, TimeSpan patience)
{
    // A key is renewed this long before it expires, or after half of its life if that is later.
    private const long LeadMicrosMax = 900_000_000;

    // A key no longer counts this long before it expires, so that it outlasts the way to the server.
    private const long MarginMicrosMax = 60_000_000;
    private const int MarginsPerLife = 10;

    // While the old key is valid, a source that fails is asked at most this often.
    private const long RetryMicros = 10_000_000;

    private readonly Lock _lock = new();
    private ImmutableCredentials? _key;
    private long _validUntilMicros;
    private long _renewAtMicros;
    private Task<ImmutableCredentials>? _call;

    /// <summary>The key. It waits for the source only if no valid key is left.</summary>
    /// <param name="cancellation">Ends the wait, but not the call of the source.</param>
    /// <exception cref="Exception">The error of the source.</exception>
    public ImmutableCredentials Get(CancellationToken cancellation)
    {
        Task<ImmutableCredentials> call;
        lock (_lock)
        {
            long now = clock.MonotonicMicros;
            ImmutableCredentials? valid = now < _validUntilMicros ? _key : null;
            if (_call is not { IsCompleted: false } && (valid is null || now >= _renewAtMicros))
            {
                _renewAtMicros = now + RetryMicros;
                _call = RenewAsync();
            }
            if (valid is not null)
                return valid;
            call = _call!;
        }
        return call.WaitAsync(cancellation).GetAwaiter().GetResult();
    }

    private async Task<ImmutableCredentials> RenewAsync()
    {
        using var deadline = new CancellationTokenSource(patience);
        CancellationToken token = deadline.Token;
        // A source may block, which must hold up neither the caller nor a thread of the pool.
        Task<FetchedKey> fetch = Task.Factory
            .StartNew(() => source.FetchAsync(token), token, TaskCreationOptions.LongRunning, TaskScheduler.Default)
            .Unwrap();
        FetchedKey fetched = await fetch.WaitAsync(token).ConfigureAwait(false);
        Keep(fetched);
        return fetched.Key;
    }

    private void Keep(FetchedKey fetched)
    {
        long validUntilMicros = long.MaxValue;
        long renewAtMicros = long.MaxValue;
        if (fetched.ExpiresUtc is { } expires)
        {
            long lifeMicros = ((expires - DateTime.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond) - clock.UnixMicros;
            if (lifeMicros <= 0)
                throw new IOException($"its key has expired at {expires:u}, or the clock of this machine is ahead");
            long endMicros = clock.MonotonicMicros + lifeMicros;
            validUntilMicros = endMicros - Math.Min(MarginMicrosMax, lifeMicros / MarginsPerLife);
            renewAtMicros = endMicros - Math.Min(LeadMicrosMax, lifeMicros / 2);
        }
        lock (_lock)
            (_key, _validUntilMicros, _renewAtMicros) = (fetched.Key, validUntilMicros, renewAtMicros);
    }
}
