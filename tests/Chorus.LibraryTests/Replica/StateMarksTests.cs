using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Recovery;

namespace Chorus.Tests.Replica;

public sealed class StateMarksTests
{
    private readonly ManualClock _clock = new() { MonotonicMicros = 1_000 * StateMarks.IntervalMicros };

    [Fact]
    public void Replicas_note_digests_at_the_same_indexes_wherever_they_begin()
    {
        ReplicatedState whole = new(new KvStateMachine(), _clock);
        ReplicatedState late = new(new KvStateMachine(), _clock);
        for (ulong index = 1; index <= 200; index++)
        {
            Apply(whole, index, index);
            if (index == 50)
                late = new ReplicatedState(Copy(whole), _clock, new RestoredState(new LogIndex(50), new()));
            else if (index > 50)
                Apply(late, index, index);
        }
        Assert.Equal(StateMarks.KeptMax, whole.Marks.All.Count);
        Assert.Equal(whole.Marks.All, late.Marks.All);
        Assert.Equal(StateMarks.KeptMax, whole.Marks.All.Select(mark => mark.Digest).Distinct().Count());
    }

    [Fact]
    public void What_is_old_is_applied_without_a_digest()
    {
        ReplicatedState state = new(new KvStateMachine(), _clock);
        _clock.MonotonicMicros *= 2;
        for (ulong index = 1; index <= 200; index++)
            Apply(state, index, index);
        Assert.Empty(state.Marks.All);
    }

    // A record a second.
    private static void Apply(ReplicatedState state, ulong index, ulong value)
    {
        byte[] command = SessionWorld.Set("a", $"{value}").ToByteArray();
        long time = 999 * StateMarks.IntervalMicros + (long)index * 1_000_000;
        state.Apply(
            new RecordHeader(command.Length, new LogIndex(index), new Term(1), 0, time, RecordKind.Command), command,
            new ArrayBufferWriter<byte>());
    }

    private static KvStateMachine Copy(ReplicatedState state)
    {
        var value = new ArrayBufferWriter<byte>();
        Assert.Equal(Code.Ok, state.Machine.Query(SessionWorld.Get("a").ToByteArray(), value, out _));
        var copy = new KvStateMachine();
        copy.Load("a"u8, value.WrittenSpan);
        return copy;
    }
}
