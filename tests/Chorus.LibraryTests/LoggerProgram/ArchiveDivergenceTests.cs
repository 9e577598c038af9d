using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Tests.LoggerProgram;

/// <summary>When the messages of a Logger whose log ends at index 10 count as abandoned.</summary>
public sealed class ArchiveDivergenceTests
{
    private readonly MemoryStorage _folder = new();
    private long _nowMicros;

    // By default, a source answers at once what its heartbeat has said.
    private Func<FeedSource, long, CommitAnswer?> _answer = (source, now) => new(now, source.Commit, Leads: true);

    [Fact]
    public void Another_logger_with_the_same_log_does_not_outvote_the_replicas() =>
        Assert.True(IsDivergedAfter([Source(FeedRole.Logger, 10), Source(FeedRole.Leader, 20, isWrong: true)]));

    [Fact]
    public void One_replica_with_another_log_does_not_count_while_another_agrees() =>
        Assert.False(IsDivergedAfter([Source(FeedRole.Follower, 10, isWrong: true), Source(FeedRole.Leader, 10)]));

    [Fact]
    public void A_leader_that_stays_behind_counts_and_a_follower_does_not()
    {
        Assert.False(IsDivergedAfter([Source(FeedRole.Follower, 5)]));
        Assert.True(IsDivergedAfter([Source(FeedRole.Leader, 5)]));
    }

    [Theory]
    [InlineData("no answer")]
    [InlineData("an answer to an older question")]
    [InlineData("one answer, and then none")]
    [InlineData("it has the record")]
    [InlineData("it no longer leads")]
    public void Heartbeats_that_lack_the_end_of_the_log_are_not_enough(string answer)
    {
        _answer = (source, now) => answer switch
        {
            "an answer to an older question" => new(AskedAtMicros: 0, source.Commit, Leads: true),
            "one answer, and then none" => source.Answer ?? new(now, source.Commit, Leads: true),
            "it has the record" => new(now, new LogIndex(10), Leads: true),
            "it no longer leads" => new(now, source.Commit, Leads: false),
            _ => null,
        };

        Assert.False(IsDivergedAfter([Source(FeedRole.Leader, 5)]));
    }

    [Fact]
    public void The_verdict_stays_until_a_replica_continues_the_same_log()
    {
        Assert.True(IsDivergedAfter([Source(FeedRole.Leader, 5)]));

        Assert.True(IsDivergedAfter([]));
        Assert.True(IsDivergedAfter([Source(FeedRole.Leader, 20)]));
        Assert.True(IsDivergedAfter([Source(FeedRole.Leader, 20)], first: 15, last: 20));
        Assert.False(IsDivergedAfter([Source(FeedRole.Leader, 20)], last: 12));
        Assert.False(IsDivergedAfter([]));
    }

    private static FeedSource Source(FeedRole role, ulong commit, bool isWrong = false)
    {
        var who = new FollowSource("a", "feed", "transfer", role == FeedRole.Logger);
        var source = new FeedSource(who, 0, new LogFollowerOptions { ClusterId = Guid.Empty, Name = "log0" });
        source.Heard(new FeedHeader { Kind = FeedMessageKind.Heartbeat, Role = role, Commit = new(commit) }, 0);
        source.HasWrongChain = isWrong;
        return source;
    }

    // Starts a process, which hears these sources for ten seconds.
    private bool IsDivergedAfter(FeedSource[] heard, ulong first = 1, ulong last = 10)
    {
        var divergence = new ArchiveDivergence(_folder);
        divergence.Load();
        var end = new RecordHeader(0, new LogIndex(last), Term.Zero, 0, 0, RecordKind.NoOp);
        for (int second = 0; second < 10; second++)
        {
            _nowMicros += 1_000_000;
            var log = new LogExtent(Guid.Empty, new(first), end, []);
            if (divergence.Observe(heard, log, isConfirmed: true, _nowMicros) is { } asked)
                asked.Answer = _answer(asked, _nowMicros);
        }
        divergence.Store();
        return divergence.IsDiverged;
    }
}
