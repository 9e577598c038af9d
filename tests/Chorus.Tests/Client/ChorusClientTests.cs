using System.Net;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Client;

public sealed class ChorusClientTests
{
    private static readonly byte[] Command = [1, 2, 3];

    [Fact]
    public async Task A_write_and_a_read_are_answered()
    {
        using FakeServer server = new FakeServer(
            r => new Response { Id = r.Id, Index = r.HasWrite ? 7ul : 0, Payload = r.HasWrite ? r.Write : r.Read })
            .Leading();
        await using ChorusClient client = new(server.Options());
        ClientResult written = await client.WriteAsync(Command);
        Assert.True(written.IsSuccess);
        Assert.Equal(7ul, written.Index);
        Assert.Equal(Command, written.Payload.ToArray());
        ClientResult read = await client.ReadAsync(default);
        Assert.Equal((Code.Ok, 0), (read.Code, read.Payload.Length));
        Assert.Equal(server.Address, client.Leader);
    }

    [Fact]
    public async Task A_failure_is_a_value_with_cause_and_cure()
    {
        using FakeServer server = new FakeServer(
            r => new Response { Id = r.Id, Code = Code.TooLarge, Message = "too long", Cure = "Cut it" }).Leading();
        await using ChorusClient client = new(server.Options());
        ClientResult result = await client.WriteAsync(Command);
        Assert.Equal((Code.TooLarge, "too long", "Cut it"), (result.Code, result.Message, result.Cure));
        Assert.False(result.IsSuccess);
        Assert.Equal(1, server.Seen);
    }

    [Fact]
    public async Task The_leader_is_found_among_the_servers_without_spending_requests_on_it()
    {
        using FakeServer leader = new FakeServer(FakeServer.Ok).Leading();
        using FakeServer follower = new FakeServer(FakeServer.NotLeader("")).Following(leader.Address);
        await using ChorusClient client = new(follower.Options(leader));
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        Assert.Equal((0, 1), (follower.Seen, leader.Seen));
    }

    [Fact]
    public async Task A_hint_to_a_server_that_was_not_named_is_followed()
    {
        using FakeServer leader = new FakeServer(FakeServer.Ok).Leading();
        using FakeServer follower = new FakeServer(_ => null).Leading();
        follower.Answer = r =>
        {
            follower.Following("");
            return FakeServer.NotLeader(leader.Address)(r);
        };
        await using ChorusClient client = new(follower.Options());
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        Assert.Equal((1, 1), (follower.Seen, leader.Seen));
        Assert.Equal(leader.Address, client.Leader);
    }

    [Fact]
    public async Task The_leader_is_followed_when_it_moves()
    {
        using FakeServer first = new FakeServer(FakeServer.Ok).Leading();
        using FakeServer second = new FakeServer(FakeServer.Ok).Following(first.Address);
        await using ChorusClient client = new(first.Options(second));
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        // Behind the client's own questions: a late answer to one of them would give the move away.
        Assert.NotNull(await client.StatusAsync(first.Address));
        Assert.NotNull(await client.StatusAsync(second.Address));
        first.Answer = FakeServer.NotLeader(second.Address);
        first.Following(second.Address, term: 2);
        second.Leading(term: 2);
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        Assert.Equal((2, 1), (first.Seen, second.Seen));
    }

    [Fact]
    public async Task Hints_that_go_round_in_a_circle_end_at_the_deadline_and_do_not_flood()
    {
        using FakeServer left = new(FakeServer.NotLeader(""));
        using FakeServer right = new(FakeServer.NotLeader(left.Address));
        left.Answer = FakeServer.NotLeader(right.Address);
        left.Leading();
        double seconds = 0;
        ClientResult result = await ShortTimeout.RunAsync(
            1,
            async timeout =>
            {
                seconds += timeout.TotalSeconds;
                await using ChorusClient client = new(left.Options(right) with { Timeout = timeout });
                return await client.ReadAsync(Command);
            },
            _ => left.Seen + right.Seen >= 3);
        Assert.Equal(Code.NotLeader, result.Code);
        Assert.InRange(left.Seen + right.Seen, 3, (int)(40 * seconds));
    }

    [Fact]
    public async Task Servers_may_be_down_at_the_start()
    {
        using FakeServer first = new(FakeServer.Ok);
        Endpoint endpoint = first.Endpoint;
        ChorusClientOptions options = first.Options();
        first.Dispose();
        await using ChorusClient client = new(options);
        Task<ClientResult> write = client.WriteAsync(Command).AsTask();
        Assert.Null(client.Leader);
        using FakeServer server = new FakeServer(FakeServer.Ok, endpoint).Leading();
        Assert.Equal(Code.Ok, (await write).Code);
    }

    [Fact]
    public async Task A_write_that_never_left_says_so_at_the_deadline()
    {
        await using ChorusClient client = new(new ChorusClientOptions
        {
            Servers = [":1"],
            Timeout = TimeSpan.FromMilliseconds(200),
        });
        ClientResult result = await client.WriteAsync(Command);
        Assert.Equal(Code.NotLeader, result.Code);
        Assert.Contains("no server could be reached within 0.2 s (127.0.0.1:1); nothing was done", result.Message);
        Assert.True(result.IsUnreachable);
        Assert.StartsWith("Unreachable: ", new ClientException(result).Message, StringComparison.Ordinal);
        Assert.NotEmpty(result.Cure);
    }

    [Fact]
    public async Task A_port_that_greets_with_text_is_no_server_that_answers()
    {
        using var port = new TcpListener(IPAddress.Loopback, 0);
        port.Start();
        await using ChorusClient client =
            new(new ChorusClientOptions { Servers = [$"{port.LocalEndpoint}"], Timeout = TimeSpan.FromSeconds(1) });
        ValueTask<ClientResult> writing = client.WriteAsync(Command);
        using Socket accepted = await port.AcceptSocketAsync();
        await accepted.SendAsync("SSH-2.0-OpenSSH_9.2\r\n"u8.ToArray());

        ClientResult result = await writing;

        Assert.DoesNotContain("servers answer", result.Message);
        Assert.Matches("client addresses|-port address", result.Cure);
    }

    [Fact]
    public async Task Without_a_leader_a_write_says_so_at_the_deadline()
    {
        using FakeServer follower = new(FakeServer.NotLeader(""));
        ClientResult result = await ShortTimeout.RunAsync(
            0.4, timeout => WriteAsync(follower, timeout), ended => !ended.IsUnreachable);
        Assert.Equal(Code.NotLeader, result.Code);
        Assert.Contains("no leader was found", result.Message);
        Assert.Contains("1 of 1 servers answer", result.Message);
    }

    [Fact]
    public async Task A_write_that_is_not_answered_has_an_unknown_outcome_and_is_sent_once()
    {
        using FakeServer server = new FakeServer(_ => null).Leading();
        ClientResult result = await ShortTimeout.RunAsync(
            0.3, timeout => WriteAsync(server, timeout), ended => ended.Code != Code.NotLeader);
        Assert.Equal(Code.OutcomeUnknown, result.Code);
        Assert.Contains("may or may not have been applied", result.Message);
        Waiting.Until(() => server.Seen > 0, "the request to arrive");
        Assert.Equal(1, server.Seen);
    }

    [Fact]
    public async Task When_the_leader_dies_writes_end_as_unknown_at_once_and_reads_go_on_elsewhere()
    {
        using FakeServer dying = new FakeServer(_ => null).Leading();
        using FakeServer next = new FakeServer(FakeServer.Ok).Following(dying.Address);
        ChorusClientOptions options = dying.Options(next) with { Timeout = TimeSpan.FromSeconds(60) };
        await using ChorusClient client = new(options);
        Task<ClientResult> write = client.WriteAsync(Command).AsTask();
        Task<ClientResult> read = client.ReadAsync(Command).AsTask();
        Waiting.Until(() => dying.Seen == 2, "both requests to arrive");
        dying.Dispose();
        next.Leading(term: 2);
        ClientResult lost = await write.WaitAsync(TimeSpan.FromSeconds(10));
        Assert.Equal(Code.OutcomeUnknown, lost.Code);
        Assert.Contains("broke before it responded", lost.Message);
        Assert.Equal(Code.Ok, (await read.WaitAsync(TimeSpan.FromSeconds(10))).Code);
        Assert.Equal(1, next.Seen);
    }

    [Fact]
    public async Task A_leader_that_hangs_is_left_for_a_newer_one()
    {
        using FakeServer hung = new FakeServer(_ => null).Leading();
        using FakeServer next = new FakeServer(FakeServer.Ok).Following(hung.Address);
        ChorusClientOptions options = hung.Options(next) with { Timeout = TimeSpan.FromSeconds(60) };
        await using ChorusClient client = new(options);
        Task<ClientResult> read = client.ReadAsync(Command).AsTask();
        Waiting.Until(() => hung.Seen == 1, "the request to arrive");
        next.Leading(term: 2);
        hung.Following("", term: 1);
        Assert.Equal(Code.Ok, (await read.WaitAsync(TimeSpan.FromSeconds(10))).Code);
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        Assert.Equal(1, hung.Seen);
    }

    [Fact]
    public async Task A_leader_is_doubted_only_after_the_wait_that_a_fetch_has_asked_for()
    {
        using FakeServer hung = new FakeServer(FakeServer.Ok).Leading();
        await using ChorusClient client = new(hung.Options() with { Timeout = Waiting.Patience });
        await client.ReadAsync(Command);
        // Counted when the fetch arrives, because the questions of a slow start may still be under way.
        var questionsBefore = new TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously);
        hung.Answer = _ =>
        {
            questionsBefore.TrySetResult(hung.Questions);
            return null;
        };

        byte[] fetch = TopicCommand.Fetch("t", new TopicFetch { WaitMs = 1_000 });
        long sentMs = Environment.TickCount64;
        _ = client.SendAsync(OperationKind.Read, fetch, default).AsTask();

        int questions = await questionsBefore.Task.WaitAsync(Waiting.Patience);
        Waiting.Until(() => hung.Questions > questions + 1, "the leader is doubted");
        Assert.InRange(Environment.TickCount64 - sentMs, 1_000, long.MaxValue);
    }

    [Theory]
    [InlineData(Code.Overloaded)]
    [InlineData(Code.DiskFull)]
    public async Task A_write_that_was_refused_for_now_is_sent_again(Code code)
    {
        int left = 3;
        using FakeServer server = new FakeServer(
            r => --left >= 0 ? FakeServer.Refuse(code, "not now")(r) : FakeServer.Ok(r)).Leading();
        await using ChorusClient client = new(server.Options());
        Assert.Equal(Code.Ok, (await client.WriteAsync(Command)).Code);
        Assert.Equal(4, server.Seen);
    }

    [Theory]
    [InlineData(Code.DiskFull, "disk_full")]
    [InlineData(Code.Refused, "memory_full")]
    public async Task A_write_whose_refusal_lasts_ends_at_once(Code code, string reason)
    {
        using FakeServer server = new FakeServer(request => new Response
        {
            Id = request.Id,
            Code = code,
            Payload = Google.Protobuf.ByteString.CopyFromUtf8(reason),
        }).Leading();
        await using ChorusClient client = new(server.Options());
        ClientResult result = await client.WriteAsync(Command);
        Assert.Equal((code, reason, 1), (result.Code, result.Text, server.Seen));
    }

    [Fact]
    public async Task A_write_that_was_refused_until_the_deadline_says_why()
    {
        using FakeServer server = new FakeServer(FakeServer.Refuse(Code.DiskFull, "the disk is full")).Leading();
        // The deadline may fall before the first refusal, or while the write is under way again.
        ClientResult result = await ShortTimeout.RunAsync(
            0.6, timeout => WriteAsync(server, timeout),
            ended => ended.Code is not (Code.NotLeader or Code.OutcomeUnknown));
        Assert.Equal((Code.DiskFull, "the disk is full"), (result.Code, result.Message));
    }

    [Fact]
    public async Task A_cancelled_wait_ends_and_says_whether_the_command_may_live()
    {
        using FakeServer server = new FakeServer(_ => null).Leading();
        await using ChorusClient client = new(server.Options());
        using CancellationTokenSource source = new();
        Task<ClientResult> sent = client.WriteAsync(Command, source.Token).AsTask();
        Waiting.Until(() => server.Seen == 1, "the request to arrive");
        source.Cancel();
        Assert.Equal(Code.OutcomeUnknown, (await sent.WaitAsync(TimeSpan.FromSeconds(10))).Code);
        Assert.Equal(Code.NotLeader, (await client.WriteAsync(Command, source.Token)).Code);
        Assert.Equal(1, server.Seen);
    }

    [Fact]
    public async Task Closing_ends_what_waits_and_refuses_what_comes_later()
    {
        using FakeServer server = new FakeServer(_ => null).Leading();
        ChorusClient client = new(server.Options());
        Task<ClientResult> sent = client.WriteAsync(Command).AsTask();
        Waiting.Until(() => server.Seen == 1, "the request to arrive");
        await client.DisposeAsync();
        await client.DisposeAsync();
        Assert.Equal(Code.OutcomeUnknown, (await sent).Code);
        await Assert.ThrowsAsync<ObjectDisposedException>(async () => await client.WriteAsync(Command));
    }

    [Fact]
    public async Task The_status_of_any_server_can_be_asked_for()
    {
        using FakeServer leader = new FakeServer(FakeServer.Ok).Leading();
        using FakeServer other = new FakeServer(FakeServer.Ok).Following(leader.Address, term: 9);
        await using ChorusClient client = new(leader.Options());
        Status? status = await client.StatusAsync(other.Address);
        Assert.Equal(9ul, status?.Term);
        await using ChorusClient hasty = new(leader.Options() with { Timeout = TimeSpan.FromMilliseconds(500) });
        Assert.Null(await hasty.StatusAsync(":1"));
        await Assert.ThrowsAsync<FormatException>(() => client.StatusAsync("nowhere"));
    }

    [Fact]
    public async Task A_member_is_removed_through_the_leader()
    {
        string? removed = null;
        using FakeServer server = new FakeServer(r =>
        {
            removed = r.RemoveMember?.Id;
            return FakeServer.Ok(r);
        }).Leading();
        await using ChorusClient client = new(server.Options());
        Assert.Equal(Code.Ok, (await client.RemoveMemberAsync("node7")).Code);
        Assert.Equal("node7", removed);
    }

    [Fact]
    public async Task A_request_that_no_server_would_take_is_refused_without_being_sent()
    {
        using FakeServer server = new FakeServer(FakeServer.Ok).Leading();
        await using ChorusClient client = new(server.Options());
        ClientResult result = await client.WriteAsync(new byte[ChorusClient.RequestSizeBytesMax + 1]);
        Assert.Equal(Code.TooLarge, result.Code);
        Assert.Equal(Code.Ok, (await client.WriteAsync(new byte[ChorusClient.RequestSizeBytesMax])).Code);
        Assert.Equal(1, server.Seen);
    }

    [Fact]
    public void Bad_addresses_and_no_addresses_are_refused()
    {
        Assert.Throws<FormatException>(() => new ChorusClient(new ChorusClientOptions { Servers = ["x"] }));
        Assert.Throws<ArgumentException>(() => new ChorusClient(new ChorusClientOptions { Servers = [] }));
    }

    [Fact]
    public async Task Reads_go_to_the_server_that_is_named_and_wait_there_for_its_leader()
    {
        int refusals = 3;
        using FakeServer leader = new FakeServer(FakeServer.Echo).Leading();
        using FakeServer named = new(r => r.Reads == ReadMode.Lease && Interlocked.Decrement(ref refusals) < 0
            ? FakeServer.Echo(r)
            : FakeServer.NotLeader(leader.Address)(r));
        await using ChorusClient client = new(new ChorusClientOptions
        {
            Servers = [leader.Address],
            Reads = ReadMode.Lease,
            ReadFrom = named.Address,
        });
        ClientResult result = await client.ReadAsync(Command);
        Assert.Equal(Code.Ok, result.Code);
        Assert.Equal(4, named.Seen);
        Assert.Equal(0, leader.Seen);
    }

    private static async Task<ClientResult> WriteAsync(FakeServer server, TimeSpan timeout)
    {
        await using ChorusClient client = new(server.Options() with { Timeout = timeout });
        return await client.WriteAsync(Command);
    }
}
