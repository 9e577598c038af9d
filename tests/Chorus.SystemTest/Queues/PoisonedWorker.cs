using System.Diagnostics;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>An ordered consumer that one message crashes, while a slow one of another partition is running.</summary>
internal sealed class PoisonedWorker : IMessageHandler<int>
{
    public const string Topic = "poisoned";
    public const int Messages = 40;
    public const int Poison = 20;

    /// <summary>Two that begin the watch, and its tries.</summary>
    public const int CrashesMax = 4;

    public static Task<int> RunAsync(string servers) =>
        HostedWorker.RunAsync<PoisonedWorker>(servers, Topic, new() { Tries = 2, Lease = TimeSpan.FromSeconds(3) });

    public Task HandleAsync(ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        if (message.Value == Poison)
            Process.GetCurrentProcess().Kill();
        return message.Value == 1 ? Run.WorkAsync(2_000) : Task.CompletedTask;
    }
}
