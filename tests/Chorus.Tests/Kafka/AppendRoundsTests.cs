using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;

namespace Chorus.Tests.Kafka;

/// <summary>A command's length is its name. Without xunit's context, all continuations run in the test's thread.
/// </summary>
public sealed class AppendRoundsTests : ICommandClient
{
    private const int Refused = 99;

    private readonly ManualTime _time = new();
    private readonly AppendRounds _rounds;
    private readonly List<int> _sent = [];
    private readonly Dictionary<int, TaskCompletionSource<ClientResult>> _answers = [];

    public AppendRoundsTests() => _rounds = new AppendRounds(this, _time);

    [Fact]
    public Task The_first_command_goes_at_once_and_those_that_arrive_meanwhile_go_together() => Task.Run(() =>
    {
        Task<ClientResult>[] writes = [Write(1), Write(2), Write(3)];
        Assert.Equal([1], _sent);

        Answer(1);
        Assert.Equal([1, 2, 3], _sent);
        Answer(2);
        Answer(3);

        Assert.Equal([1ul, 2, 3], writes.Select(IndexOf));
        _ = Write(4);
        Assert.Equal([1, 2, 3, 4], _sent);
    });

    [Fact]
    public Task The_partitions_of_one_request_share_a_round_and_so_do_their_next_commands() => Task.Run(() =>
    {
        async Task LaneAsync(int first)
        {
            await Write(first);
            await Write(first + 10);
        }
        _ = _rounds.Gather(() => Task.WhenAll(LaneAsync(1), LaneAsync(2)));
        Assert.Equal([1, 2], _sent);

        Answer(1);
        Answer(2);

        Assert.Equal([1, 2, 11, 12], _sent);
    });

    [Fact]
    public Task A_command_without_an_answer_holds_up_others_only_briefly() => Task.Run(() =>
    {
        (Task<ClientResult> answered, Task<ClientResult> stuck) = _rounds.Gather(() => (Write(1), Write(2)));
        _ = Write(3);
        Answer(1);

        _time.Advance(AppendRounds.WaitMax);

        Assert.Equal(1ul, IndexOf(answered));
        Assert.Equal([1, 2, 3], _sent);
        Answer(2);
        Assert.Equal(2ul, IndexOf(stuck));
    });

    [Fact]
    public Task A_slow_gathering_holds_up_a_command_only_briefly() => Task.Run(() =>
    {
        int[] sentMeanwhile = _rounds.Gather(() =>
        {
            _ = Write(1);
            _time.Advance(AppendRounds.WaitMax);
            return _sent.ToArray();
        });

        Assert.Equal([1], sentMeanwhile);
    });

    [Fact]
    public Task A_large_command_waits_for_no_round_and_overtakes_no_small_one() => Task.Run(() =>
    {
        Task<ClientResult>[] writes = [Write(1), Write(2), Write(AppendRounds.LargeBytes)];
        Assert.Equal([1, 2, AppendRounds.LargeBytes], _sent);

        Answer(AppendRounds.LargeBytes);

        Assert.Equal([0ul, 0, (ulong)AppendRounds.LargeBytes], writes.Select(IndexOf));
    });

    [Fact]
    public Task Small_commands_wait_for_no_round_once_they_fill_one() => Task.Run(() =>
    {
        int[] lengths = [.. Enumerable.Range(AppendRounds.RoundBytes / 32, 32)];
        _ = Write(1);

        foreach (int length in lengths[..^1])
            _ = Write(length);
        Assert.Equal([1], _sent);
        _ = Write(lengths[^1]);

        Assert.Equal([1, .. lengths], _sent);
    });

    [Fact]
    public Task An_exception_reaches_only_the_writer_of_its_command() => Task.Run(() =>
    {
        Task<ClientResult>[] writes = [Write(1), Write(2), Write(Refused)];

        Answer(1);
        Answer(2);

        Assert.Equal(2ul, IndexOf(writes[1]));
        Assert.IsType<ObjectDisposedException>(writes[2].Exception?.InnerException);
        _ = Write(3);
        Assert.Equal([1, 2, 3], _sent);
    });

    ValueTask<ClientResult> ICommandClient.WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
    {
        ObjectDisposedException.ThrowIf(command.Length == Refused, this);
        _sent.Add(command.Length);
        _answers[command.Length] = new TaskCompletionSource<ClientResult>();
        return new(_answers[command.Length].Task);
    }

    ValueTask<ClientResult> ICommandClient.ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
        throw new NotSupportedException();

    private static ulong IndexOf(Task<ClientResult> write) => write.IsCompletedSuccessfully ? write.Result.Index : 0;

    private Task<ClientResult> Write(int length) => _rounds.WriteAsync(new byte[length]).AsTask();

    private void Answer(int length) => _answers[length].SetResult(new(Code.Ok, default, (ulong)length, "", ""));
}
