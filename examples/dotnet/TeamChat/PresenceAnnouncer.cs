using Chorus.Common.Client;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace TeamChat;

/// <summary>Asks who is online every two seconds, and publishes only to the rooms in which that has changed.</summary>
internal sealed partial class PresenceAnnouncer(Presence presence, Rooms rooms, ILogger<Presence> logger)
    : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(2));
        OnlineUsers announced = presence.Online;
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            OnlineUsers online = await presence.RefreshAsync();
            if (online.Problem is not null && online.Problem != announced.Problem)
                LogOutdated(logger, online.Problem);
            HashSet<string> changed = [.. online.Names];
            changed.SymmetricExceptWith(announced.Names);
            bool concernsAll = online.IsComplete != announced.IsComplete;
            try
            {
                if (concernsAll || changed.Count > 0)
                    await rooms.AnnounceMembersAsync(await rooms.OfAsync(concernsAll ? null : changed));
                announced = online;
            }
            catch (ChorusClientException error)
            {
                // The next round finds the same changes.
                LogOutdated(logger, error.Message);
            }
        }
    }

    [LoggerMessage(LogLevel.Warning, "Who is online may be out of date: {Cause}")]
    private static partial void LogOutdated(ILogger logger, string cause);
}
