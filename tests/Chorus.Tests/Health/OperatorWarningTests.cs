using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Hosting;
using Chorus.Tests.Recovery;

namespace Chorus.Tests.Health;

/// <summary>What an operator is told of Loggers before a switch, and of other clusters.</summary>
public sealed class OperatorWarningTests : IDisposable
{
    private readonly OperatorShell _shell = new();

    public void Dispose() => _shell.Dispose();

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
