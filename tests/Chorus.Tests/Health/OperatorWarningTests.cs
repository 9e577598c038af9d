using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Hosting;
using Chorus.Tests.Recovery;

namespace Chorus.Tests.Health;

/// <summary>What an operator is told of a lag, of Loggers before a switch, and of other clusters.</summary>
public sealed class OperatorWarningTests : IDisposable
{
    private readonly OperatorShell _shell = new();

    public void Dispose() => _shell.Dispose();

    [Theory]
    [InlineData(10, false)]
    [InlineData(100, true)]
    public void Commands_that_name_a_date_say_that_the_log_lags(int hours, bool areDatesLate)
    {
        using var replica = new RunningReplica(
            "a", _shell.In("a"),
            change: options => options with { AddToStatus = status => status.ClockAheadMs = hours * 3_600_000 });
        _shell.Use(replica.ClientAddress);
        string[] withDate =
            ["subscribe t -from 5m -stop-at-end", "consumer reset t c -to 5m", "topic trim t -before 5m"];

        _shell.Run("publish t v -at 2030-01-01T00:00:00Z");
        Assert.Equal(areDatesLate, _shell.Program.Error.Contains($"is {hours} hours behind"));
        foreach (string line in withDate.Concat(["publish t v -after 1h", "subscribe t -from start -stop-at-end"]))
        {
            _shell.Run(line);
            Assert.Equal(withDate.Contains(line), _shell.Program.Error.Contains($"is {hours} hours behind"));
        }
    }

    [Fact]
    public async Task An_older_or_silent_Logger_is_named_before_a_switch()
    {
        using var replica = new RunningReplica(
            "a", _shell.In("a"), change: options => options with { AddToStatus = status => status.Version = "99.0.0" });
        using var logger = new RunningLogger(RunningLogger.Cluster("log", _shell.In("log"), replica.Join));
        _shell.Use(replica.ClientAddress);
        Assert.True((await replica.Caller.WriteAsync(CommandVersions.Enable(CommandVersions.Automatic))).IsOk);

        Waiting.Poll(
            () => _shell.Program.Run("command-version", "11") == 2
                && _shell.Program.Error.Contains("the Logger log runs version"),
            "the older Logger is named");

        logger.Stop();
        _shell.Run("command-version 11 -yes");
        Assert.Contains("the Logger log does not report its version", _shell.Program.Error);
    }

    [Fact]
    public void A_few_callers_of_other_clusters_are_remembered_for_an_hour_after_their_last_call()
    {
        var clock = new ManualClock();
        var heard = new Heard();
        var callers = new ForeignCallers(clock, heard, () => Chorus.Raft.Configuration.Empty);
        callers.Note("two\nlines", "host:1");
        for (int i = 0; i < 100; i++)
            callers.Note($"n{i}", "host:1");
        clock.MonotonicMicros += 59 * TimeSpan.MicrosecondsPerMinute;
        callers.Note("n7", "host:1");
        Assert.Equal((8, 8), (callers.Recent.Count, heard.Warnings.Count));

        clock.MonotonicMicros += TimeSpan.MicrosecondsPerMinute;

        Assert.Equal(["n7 at host:1"], callers.Recent);
    }

    [Fact]
    public void A_caller_of_another_cluster_is_forgotten_once_it_has_joined_and_until_it_calls_again()
    {
        Chorus.Raft.Configuration members = Chorus.Raft.Configuration.Empty;
        var callers = new ForeignCallers(new ManualClock(), new Heard(), () => members);
        callers.Note("log0", "host:1");
        callers.Note("log0", "other:1");

        members = members.With(new(new("log0"), 1, Chorus.Raft.MemberKind.Observer, "host:1", ""));
        Assert.Equal(["log0 at other:1"], callers.Recent);

        callers.Note("log0", "host:1");
        Assert.Equal(["log0 at host:1", "log0 at other:1"], callers.Recent);
    }
}
