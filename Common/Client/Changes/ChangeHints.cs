using System.Diagnostics;
using System.Threading.Channels;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A thread that watches a prefix at the client ports, and tells one reader which keys may have changed. Such a watch
/// can miss events, so it also asks for a listing after each connection, and at an interval.
/// </summary>
internal sealed class ChangeHints : IDisposable
{
    // Beyond this many waiting events, a listing replaces them.
    private const int EventsMax = 10_000;
    private const int KeysPerTakeMax = 64;

    private static readonly TimeSpan ListEvery = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);

    // A null only wakes the reader.
    private readonly Channel<string?> _keys = Channel.CreateBounded<string?>(EventsMax);
    private bool _needsListing;
    private volatile bool _isDisposed;

    public ChangeHints(ChorusClient client, Guid clusterId, byte[] prefix) =>
        new Thread(() => Run(client, clusterId, prefix)) { IsBackground = true, Name = "chorus-watch" }.UnsafeStart();

    public void Dispose() => _isDisposed = true;

    public void AskForListing()
    {
        if (!Interlocked.Exchange(ref _needsListing, true))
            _keys.Writer.TryWrite(null);
    }

    /// <summary>Waits for keys to read; null stands for all. It throws what has ended the watch.</summary>
    public async ValueTask<string[]?> TakeAsync(CancellationToken cancellation)
    {
        await _keys.Reader.WaitToReadAsync(cancellation).ConfigureAwait(false);
        bool needsListing = Volatile.Read(ref _needsListing);
        int countMax = needsListing ? EventsMax : KeysPerTakeMax;
        List<string?> keys = [];
        while (keys.Count < countMax && _keys.Reader.TryRead(out string? key))
            keys.Add(key);
        return Interlocked.Exchange(ref _needsListing, false) ? null : [.. keys.OfType<string>().Distinct()];
    }

    private void Run(ChorusClient client, Guid clusterId, byte[] prefix)
    {
        try
        {
            while (!_isDisposed)
                WatchUntilMembersChange(client, clusterId, prefix);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            _keys.Writer.Complete(error);
        }
    }

    private void WatchUntilMembersChange(ChorusClient client, Guid clusterId, byte[] prefix)
    {
        string[] servers = [.. client.KnownServers.OrderBy(server => server != client.Leader)];
        using KeyWatch watch = KeyWatch.AtClientPorts(clusterId, servers, prefix, client.Options.Keys);
        long listedAt = Stopwatch.GetTimestamp();
        while (!_isDisposed)
        {
            bool wasHeard = watch.IsHeard;
            watch.TryReceive(LookEvery, out KeyChange? change);
            bool isDropped = change is not null && change.Key.Span.IsShownUnder(prefix)
                && !_keys.Writer.TryWrite(ValueCodec.DecodeKey(change.Key.Span));
            bool hasConnected = watch.IsHeard && !wasHeard;
            if (!isDropped && !hasConnected && Stopwatch.GetElapsedTime(listedAt) < ListEvery)
                continue;
            listedAt = Stopwatch.GetTimestamp();
            AskForListing();
            if (client.KnownServers.Except(servers).Any())
                return;
        }
    }
}
