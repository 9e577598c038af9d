using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Asks the leader of a recorded cluster where its log ends, at the client ports. Thread-safe.</summary>
/// <param name="view">Names the cluster and its members.</param>
/// <param name="keys">The CURVE keys; null: none.</param>
internal sealed class LeaderQuestions(LogView view, Keyring? keys) : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private ChorusClient? _client;
    private bool _isClosed;

    /// <summary>An <see cref="EndQuestion"/>.</summary>
    public async ValueTask<ClientResult> AskEndAsync(long closesMicros, CancellationToken cancellation)
    {
        try
        {
            if (Connect() is { } client)
            {
                return await new PastServers(client.Routed).AskEndAsync(null, [], closesMicros, cancellation)
                    .ConfigureAwait(false);
            }
        }
        catch (Exception error) when (error is ObjectDisposedException or FormatException)
        {
            // The members have changed meanwhile, or one has an address that is not valid.
        }
        return new ClientResult(Code.NotLeader, default, 0, "it knows no replica at present", "");
    }

    /// <summary>Lets a leader confirm where the log ends, as for a backup; null if none does. The task does not fail.
    /// </summary>
    public Task<CompleteMark?> ConfirmEndAsync() => Task.Factory.StartNew(
        () => LeaderConfirmation.Find(AskReplicas, CancellationToken.None), CancellationToken.None,
        TaskCreationOptions.LongRunning, TaskScheduler.Default);

    public void Dispose()
    {
        lock (_lock)
        {
            _isClosed = true;
            _client?.DisposeAsync().AsTask().Wait();
        }
    }

    private Status[] AskReplicas()
    {
        try
        {
            if (Connect() is not { } client)
                return [];
            Task<Status?[]> answers = Task.WhenAll(client.Options.Servers.Select(server => client.StatusAsync(server)));
            // Another cluster may have taken the addresses over.
            return
            [
                .. answers.GetAwaiter().GetResult().OfType<Status>()
                    .Where(status => status.ClusterId.Span.SequenceEqual(client.Options.Cluster.ToByteArray())),
            ];
        }
        catch (Exception error) when (error is ObjectDisposedException or FormatException or ChorusClientException)
        {
            return [];
        }
    }

    private ChorusClient? Connect()
    {
        string[] servers =
            [.. view.Configuration.All.Select(member => member.ClientAddress).Where(address => address.Length > 0)];
        lock (_lock)
        {
            if (_isClosed || servers.Length == 0 || view.Extent is not { } extent)
                return null;
            if (_client is not null && _client.Options.Servers.SequenceEqual(servers))
                return _client;
            _ = _client?.DisposeAsync().AsTask();
            return _client = new ChorusClient(new ChorusClientOptions
            {
                Servers = servers,
                Cluster = extent.ClusterId,
                FollowsRestoredCluster = false,
                Keys = keys,
                Timeout = Timeout,
            });
        }
    }
}
