using System.IO.Pipelines;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Storage;
using Chorus.Doors;
using Chorus.Raft;
using Microsoft.AspNetCore.Http;

namespace Chorus.Tests.Doors;

public sealed class ChangeWindowTests
{
    private const int ValueBytes = 100_000;
    private const int WindowBytes = 4_000_000;

    private static readonly Guid Cluster = Guid.NewGuid();

    private readonly List<string> _lagged = [];
    private ulong _index;

    [Fact]
    public void Only_a_stream_that_does_not_read_falls_out_and_the_memory_stays_within_the_window()
    {
        var budget = new MemoryBudget(long.MaxValue);
        var window = new ChangeWindow(At(0), WindowBytes, graceMs: 0, budget);
        using WatchReader fast = Attach(window, "fast", "a"), stuck = Attach(window, "stuck", "a");
        using WatchReader idle = Attach(window, "idle", "b");
        Assert.Empty(Read(window, idle));
        List<ulong> seen = [];
        for (int i = 0; i < 200; i++)
        {
            Assert.True(window.MakeRoom(out _));
            Append(window, "a");
            seen.AddRange(Read(window, fast));
            Assert.InRange(budget.UsedBytes, 1, WindowBytes + (2 * ValueBytes));
        }
        Append(window, "b");
        Assert.Equal(Enumerable.Range(1, 200).Select(i => (ulong)i), seen);
        Assert.Equal([201ul], Read(window, idle));
        Assert.Empty(_lagged);
        Assert.IsType<FellBehindException>(window.Read(stuck, [], out _, out _));
        Assert.False(window.TryAttach(stuck));
        window.Close(new OperationCanceledException());
        window.Clear();
        Assert.Equal(0, budget.UsedBytes);
    }

    [Theory]
    [InlineData(4 * WindowBytes, false)]
    [InlineData(WindowBytes, true)]
    public void A_stream_that_falls_out_is_closed_only_if_the_budget_cannot_spare_what_it_is_writing(
        long budgetBytes, bool isClosed)
    {
        var budget = new MemoryBudget(budgetBytes);
        var window = new ChangeWindow(At(0), WindowBytes, graceMs: 0, budget);
        using WatchReader slow = Attach(window, "slow", "");
        for (int i = 0; i < 40; i++)
            Append(window, "a");
        Assert.Equal([1ul], Read(window, slow));
        Assert.True(window.MakeRoom(out int closed));
        Assert.Equal((isClosed, isClosed), (closed == 1, _lagged.Count == 1));
        window.Clear();
        Assert.Equal(isClosed ? 0 : slow.GivenBytes, budget.UsedBytes);
        window.Detach(slow);
        Assert.Equal((0, At(1)), (budget.UsedBytes, slow.Position));
    }

    [Theory]
    [InlineData(long.MaxValue, 40)]
    [InlineData(0, 11)]
    public void Within_the_grace_time_a_full_window_waits_for_a_slow_stream(long budgetBytes, int fits)
    {
        var window = new ChangeWindow(At(0), WindowBytes, graceMs: int.MaxValue, new MemoryBudget(budgetBytes));
        using WatchReader slow = Attach(window, "slow", "");
        while (window.MakeRoom(out _))
            Append(window, "a");
        Assert.Single(Read(window, slow));
        Assert.False(window.MakeRoom(out _));
        Assert.Equal(fits - 1, Enumerable.Range(0, fits).Sum(_ => Read(window, slow).Length));
        Assert.True(window.MakeRoom(out _));
        Assert.Empty(_lagged);
    }

    [Fact]
    public async Task Streams_that_do_not_read_a_state_keep_no_other_from_reading_it()
    {
        static KeyEntry Entry(string key) => new(
            Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(new string('v', ValueBytes)), 1, 0, null, null);
        using var state = new StateEvents(At(1), [Entry("a1"), Entry("b"), Entry("a2")], default);
        using var stop = new CancellationTokenSource();
        Task[] stuck = [.. Enumerable.Range(0, 40).Select(_ => CopyAsync(new Pipe().Writer.AsStream()))];
        using var body = new MemoryStream();
        await CopyAsync(body);
        string EventOf(string key) => $"event: set\ndata: {Encoding.UTF8.GetString(WatchEvent.Of(Entry(key)).Data)}\n";
        Assert.Equal(EventOf("a1") + EventOf("a2"), Encoding.UTF8.GetString(body.ToArray()));
        Assert.DoesNotContain(stuck, one => one.IsCompleted);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.WhenAll(stuck));

        async Task CopyAsync(Stream to)
        {
            var context = new DefaultHttpContext { Response = { Body = to } };
            var writer = new EventWriter(context.Response, false, stop.Token);
            await state.CopyAsync("a"u8.ToArray(), writer, stop.Token);
            await writer.FlushAsync();
        }
    }

    [Fact]
    public async Task A_state_that_is_encoded_in_pieces_gives_the_same_events()
    {
        byte[] text = Encoding.UTF8.GetBytes(string.Concat(Enumerable.Repeat("\U0001F600<\n\u20ac", 9_000)));
        KeyEntry[] entries =
        [
            new("empty"u8.ToArray(), default, 0, 0, null, null),
            new("text"u8.ToArray(), text, ulong.MaxValue, uint.MaxValue, DateTimeOffset.UnixEpoch, null),
            new(new byte[] { 0xff }, (byte[])[.. text, 0xff], 7, 1, null, null),
        ];
        using var state = new StateEvents(At(1), entries, default);
        using var body = new MemoryStream();
        var writer = new EventWriter(new DefaultHttpContext { Response = { Body = body } }.Response, false, default);
        await state.CopyAsync([], writer, default);
        await writer.FlushAsync();
        string whole = string.Concat(
            entries.Select(one => $"event: set\ndata: {Encoding.UTF8.GetString(WatchEvent.Of(one).Data)}\n"));
        Assert.Equal(whole.Replace("\u20ac", @"\u20AC"), Encoding.UTF8.GetString(body.ToArray()));
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("_chorus", true)]
    public async Task A_state_has_markers_only_if_the_prefix_asks(string prefix, bool hasMarker)
    {
        var marker = new KeyEntry("_chorus/txn/marker"u8.ToArray(), default, 1, 0, null, null);
        using var state = new StateEvents(At(1), [marker], default);
        using var body = new MemoryStream();
        var writer = new EventWriter(new DefaultHttpContext { Response = { Body = body } }.Response, false, default);

        await state.CopyAsync(Encoding.UTF8.GetBytes(prefix), writer, default);
        await writer.FlushAsync();

        Assert.Equal(hasMarker, Encoding.UTF8.GetString(body.ToArray()).Contains("marker"));
    }

    [Fact]
    public void A_position_with_another_chain_is_of_another_log()
    {
        var window = new ChangeWindow(At(0), WindowBytes, 0, new MemoryBudget(long.MaxValue));
        Append(window, "a");
        Append(window, "a");
        using WatchReader same = new([], At(1), () => { }), other = new([], At(1) with { Chain = 99 }, () => { });
        Assert.True(window.TryAttach(same) && window.TryAttach(other));
        Assert.Equal([2ul], Read(window, same));
        Assert.IsType<WrongClusterException>(window.Read(other, [], out _, out _));
    }

    [Fact]
    public void An_outage_reaches_a_stream_after_the_changes_before_it_and_passes()
    {
        var window = new ChangeWindow(At(0), WindowBytes, 0, new MemoryBudget(long.MaxValue));
        using WatchReader reader = Attach(window, "reader", "");
        Append(window, "a");
        var outage = new ChangesUnavailableException("why", "cure");
        window.Advance(1, outage, wakesAll: false);
        Assert.Equal([1ul], Read(window, reader));
        Assert.Same(outage, window.Read(reader, [], out _, out _));
        window.Advance(1, null, wakesAll: false);
        Assert.Empty(Read(window, reader));
    }

    private static FeedCursor At(ulong index) => new(Cluster, new LogIndex(index), index);

    private static ulong[] Read(ChangeWindow window, WatchReader reader)
    {
        List<WatchedCommand> commands = [];
        Assert.Null(window.Read(reader, commands, out _, out _));
        return [.. commands.Select(command => command.Index)];
    }

    private WatchReader Attach(ChangeWindow window, string name, string prefix)
    {
        var reader = new WatchReader(Encoding.UTF8.GetBytes(prefix), At(0), () => _lagged.Add(name));
        Assert.True(window.TryAttach(reader));
        return reader;
    }

    private void Append(ChangeWindow window, string key) => window.Append(
        new WatchedCommand(At(++_index), [new WatchEvent("set", Encoding.UTF8.GetBytes(key), new byte[ValueBytes])]));
}
