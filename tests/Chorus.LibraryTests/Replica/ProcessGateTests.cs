using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>Of several processes of one member, the one speaks that knows all that was heard of it.</summary>
public sealed class ProcessGateTests
{
    private readonly ProcessGate _gate = new([]);

    [Fact]
    public void A_process_that_restarts_goes_on()
    {
        Assert.True(Admits(process: 1, found: 10, newest: 11));
        Assert.True(Admits(process: 1, found: 10, newest: 20));
        Assert.True(Admits(process: 2, found: 20, newest: 21));
        Assert.True(Admits(process: 3, found: 35, newest: 36));
    }

    [Fact]
    public void A_copy_that_lacks_what_was_heard_is_refused()
    {
        Assert.True(Admits(process: 1, found: 10, newest: 11));
        Assert.False(Admits(process: 2, found: 10, newest: 11));
        Assert.False(Admits(process: 2, found: 10, newest: 300));
        Assert.True(Admits(process: 1, found: 10, newest: 12));
    }

    [Fact]
    public void Of_two_copies_without_a_difference_the_newer_process_goes_on()
    {
        Assert.True(Admits(process: 1, found: 10, newest: 11));
        Assert.True(Admits(process: 2, found: 11, newest: 12));
        Assert.False(Admits(process: 1, found: 10, newest: 13));
        Assert.True(Admits(process: 2, found: 11, newest: 12));
    }

    [Fact]
    public void A_message_that_was_overtaken_takes_nothing_back()
    {
        Assert.True(Admits(process: 1, found: 10, newest: 20));
        Assert.True(Admits(process: 1, found: 10, newest: 15));
        Assert.False(Admits(process: 2, found: 16, newest: 17));
    }

    [Fact]
    public void Another_data_directory_is_another_matter()
    {
        Assert.True(Admits(process: 1, found: 10, newest: 20));
        Assert.True(Admits(process: 2, found: 0, newest: 1, incarnation: 8));
    }

    [Fact]
    public void A_mark_comes_back_as_it_was_written_and_nothing_else_is_one()
    {
        var mark = new ProcessMark(1, 2, ulong.MaxValue);
        byte[] frame = new byte[ProcessMark.SizeBytes];
        mark.Encode(frame);
        Assert.True(ProcessMark.TryDecode(frame, out ProcessMark read));
        Assert.Equal(mark, read);
        Assert.False(ProcessMark.TryDecode(default, out _));
        frame[20] ^= 1;
        Assert.False(ProcessMark.TryDecode(frame, out _));
    }

    private bool Admits(ulong process, ulong found, ulong newest, ulong incarnation = 7) => _gate.Admits(
        new PeerEnvelope(Guid.Empty, new NodeId("a"), incarnation, new NodeId("b"), $"a:{process}", ""),
        new ProcessFrame(new ProcessMark(process, found, newest), default), out _);
}
