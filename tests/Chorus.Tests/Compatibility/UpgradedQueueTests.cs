using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>A queue with order by key that 0.12.0 has left with open jobs, at the switch to version 11.</summary>
public sealed class UpgradedQueueTests(ReleasedFolders folders) : IClassFixture<ReleasedFolders>
{
    private readonly KvStateMachine _store = new();
    private LogIndex _index;
    private long _timeMicros;

    private JobQueue Queue => _store.Topics.Find("jobs")!.Consumers["ledger"].Queue!;

    [Fact]
    public void Its_keys_keep_their_order_and_begin_to_take_turns()
    {
        Replay("0.12-log-order-by-key");
        Assert.True(Queue.Describe() is { Running: > 0, Delayed: > 0 });
        ILookup<ulong, ulong> unfinished = Queue.Jobs
            .Select(job => new WaitingMessage(job.Info.Offset, job.Info.KeyHash)).Concat(Queue.Waiting.Of(0))
            .Where(message => message.KeyHash != MessageKeys.None)
            .ToLookup(message => message.KeyHash, message => message.Offset);

        Apply(CommandVersions.Enable(CommandVersions.KeyTurns));
        _timeMicros += TimeSpan.MicrosecondsPerDay;
        Write(Step(Kind.Wake));
        List<WaitingMessage> served = [];
        while (Write(Step(Kind.TakeByKey)).Jobs is [{ Receipt: var receipt }])
        {
            served.Add(new WaitingMessage(receipt.Offset, Queue.Find(0, receipt.Offset)!.Info.KeyHash));
            Write(new TopicStep(Step(Kind.Settle)) { Receipts = { receipt } });
        }

        ILookup<ulong, ulong> byKey = served.ToLookup(job => job.KeyHash, job => job.Offset);
        Assert.All(unfinished, key => Assert.Equal(key.Order(), byKey[key.Key]));
        // The oldest first would finish the backlog of 300 jobs before some other keys had begun.
        Assert.Equal(byKey.Count, served.Take(20).DistinctBy(job => job.KeyHash).Count());
        Assert.Equal((0, 0L), (Queue.OpenCount, _store.Topics.KeyOrderBytes));
    }

    private static TopicStep Step(Kind kind) =>
        new() { Kind = kind, Topic = "jobs", Consumer = "ledger", Count = 1, LeaseMs = 60_000 };

    private void Replay(string name)
    {
        LogFolder folder = LogFolder.Open(folders.PathOf(name));
        using var reader = new LogReader(folder.Storage);
        var walk = new LogWalk(reader, folder.Extent, LogIndex.Zero.Next, folder.Extent.Limit.Index.Next);
        while (walk.Read())
        {
            _index = walk.Header.Index;
            _timeMicros = walk.Header.TimeMicros;
            if (walk.Header.Kind == RecordKind.Command)
                _store.Apply(_index, _timeMicros, walk.Payload, new ArrayBufferWriter<byte>());
        }
    }

    private TopicResult Write(TopicStep step) =>
        TopicReply.Parser.ParseFrom(Apply(TopicCommand.Write(step))).Results[0];

    private ReadOnlySpan<byte> Apply(byte[] command)
    {
        var response = new ArrayBufferWriter<byte>();
        _index = _index.Next;
        Assert.Equal(Code.Ok, _store.Apply(_index, _timeMicros, command, response));
        return response.WrittenSpan;
    }
}
