using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Store;

/// <summary>
/// Has another thread compress what is published to the topics that want zstd, before the leader appends it. The
/// later writes of the same connection wait behind it, so that they keep their order. Used by the loop's thread.
/// </summary>
internal sealed class PublishCompressor(TopicState state, IDiskExecutor executor, Responder responder)
{
    // At this, further writes that would have to wait are refused as overloaded.
    private const long WaitingBytesMax = 32 << 20;

    private readonly Queue<Job> _jobs = [];
    private readonly Dictionary<ClientConnection, int> _countByConnection = [];
    private long _waitingBytes;

    /// <summary>Whether <see cref="TryRelease"/> has a write.</summary>
    public bool HasResult => _jobs.TryPeek(out Job? job) && job.IsFinished;

    /// <summary>Takes or refuses a valid write, unless it may go on at once.</summary>
    public bool TryTake(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version)
    {
        List<string>? topics = version >= CommandVersions.Topics ? TopicsToCompress(command) : null;
        if (topics is null && (_jobs.Count == 0 || !_countByConnection.ContainsKey(target.Connection)))
            return false;
        if (_waitingBytes >= WaitingBytesMax)
        {
            responder.Fail(target, Code.Overloaded, "too many messages wait to be compressed", Responder.TryLater);
            return true;
        }
        var job = new Job(new WaitingWrite(target, envelope, command.ToArray()), topics);
        _jobs.Enqueue(job);
        _waitingBytes += job.Bytes;
        _countByConnection[target.Connection] = _countByConnection.GetValueOrDefault(target.Connection) + 1;
        if (topics is not null)
            executor.Post(job);
        return true;
    }

    /// <summary>Gives back the oldest write, if it is ready.</summary>
    public bool TryRelease(out WaitingWrite write)
    {
        write = default;
        if (!HasResult)
            return false;
        Job job = _jobs.Dequeue();
        write = job.Result;
        _waitingBytes -= job.Bytes;
        if (--_countByConnection[write.Target.Connection] == 0)
            _countByConnection.Remove(write.Target.Connection);
        return true;
    }

    // Null if there are none.
    private List<string>? TopicsToCompress(ReadOnlySpan<byte> bytes)
    {
        if (state.EnabledVersion < CommandVersions.Settings || bytes.Length < StepCompression.BatchBytesMin)
            return null;
        var command = new StoreCommand(bytes);
        List<string>? topics = null;
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (TopicCommand.KindOf(steps.Bytes) is not (Kind.Publish or Kind.Append))
                continue;
            string name = Encoding.UTF8.GetString(TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber));
            lock (state.Lock)
            {
                if (state.Find(name) is { Settings.Compression: Compression.Zstd })
                    (topics ??= []).Add(name);
            }
        }
        return topics;
    }

    private sealed class Job(WaitingWrite write, List<string>? topics) : IDiskJob
    {
        private volatile bool _hasRun;

        public int Bytes { get; } = write.Command.Length;

        public WaitingWrite Result { get; private set; } = write;

        public bool IsFinished => topics is null || _hasRun;

        public void Write() => Result = Result with { Command = StepCompression.Compress(Result.Command, topics!) };

        public void Sync() => _hasRun = true;

        // The messages are then stored as they came.
        public void Fail(Exception error) => _hasRun = true;
    }
}
