using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>The channel of Windows needs only .NET's sockets, so it is tested on every system.</summary>
public sealed class WakeupTests
{
    private const int DeadlineMs = 30_000;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Many_signals_wake_a_poller_until_they_are_cleared_once(bool overLoopback)
    {
        using Wakeup wakeup = Open(overLoopback);
        var poller = new Poller();
        poller.Add(wakeup);
        for (int round = 0; round < 20; round++)
        {
            Assert.Equal(0, poller.Wait(0));
            Parallel.For(0, 4, _ => wakeup.Signal());
            // A signal of the system may end a wait early.
            Assert.True(SpinWait.SpinUntil(() => poller.Wait(100) == 1, DeadlineMs));
            wakeup.Clear();
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_disposed_wakeup_ignores_every_call(bool overLoopback)
    {
        Wakeup wakeup = Open(overLoopback);
        wakeup.Dispose();

        wakeup.Signal();
        wakeup.Clear();
        wakeup.Dispose();

        Assert.Equal(-1, wakeup.Descriptor);
    }

    private static Wakeup Open(bool overLoopback) => overLoopback ? new Wakeup(new LoopbackChannel()) : new Wakeup();
}
