using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Tests.Kvstore;

public sealed class DiscardingStateMachineTests
{
    [Fact]
    public void Every_write_succeeds_and_leaves_nothing()
    {
        var machine = new DiscardingStateMachine();
        var answer = new ArrayBufferWriter<byte>();
        byte[] anything = [1, 2, 3];
        Assert.Equal(Code.Ok, machine.Validate(anything, out _));
        Assert.Equal(Code.Ok, machine.Apply(new LogIndex(1), 0, anything, answer));
        Assert.Equal(0, answer.WrittenCount);
    }

    [Fact]
    public void A_read_finds_nothing() => Assert.Equal(
        Code.NotFound, new DiscardingStateMachine().Query([1], new ArrayBufferWriter<byte>(), out _));
}
