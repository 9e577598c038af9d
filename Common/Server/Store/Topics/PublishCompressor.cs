using System.Buffers;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>
/// Has another thread run the codecs before the leader appends a publish: it compresses for topics that name a codec,
/// and verifies the compressed batches of a sender that may not be a member. Later publishes of the same connection
/// wait behind it, so that they keep their order. Used by the loop's thread.
/// </summary>
internal sealed class PublishCompressor(TopicState state, IDiskExecutor executor, Responder responder)
{
    // At this, further publishes that would have to wait are refused as overloaded.
    private const long WaitingBytesMax = 32 << 20;

    private readonly Queue<Job> _jobs = [];
    private readonly Dictionary<ClientConnection, int> _countByConnection = [];

    // Used by the executor.
    private readonly ArrayBufferWriter<byte> _scratch = new();
    private long _waitingBytes;

    /// <summary>Whether a write has ended its wait.</summary>
    public bool HasResult => _jobs.TryPeek(out Job? job) && job.IsFinished;

    /// <summary>Takes or refuses a valid write, unless it may go on at once.</summary>
    public bool TryTake(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> bytes, byte version)
    {
        if (version < CommandVersions.Topics)
            return false;
        var command = new StoreCommand(bytes);
        Func<byte[], byte[]?>? work = WorkFor(target, command);
        if (work is null && !(_countByConnection.ContainsKey(target.Connection) && HasMessages(command)))
            return false;
        if (_waitingBytes >= WaitingBytesMax)
        {
            responder.Fail(target, Code.Overloaded, "too many messages wait to be compressed", Responder.TryLater);
            return true;
        }
        var job = new Job(new WaitingWrite(target, envelope, bytes.ToArray()), work);
        _jobs.Enqueue(job);
        _waitingBytes += bytes.Length;
        _countByConnection[target.Connection] = _countByConnection.GetValueOrDefault(target.Connection) + 1;
        if (work is not null)
            executor.Post(job);
        return true;
    }

    /// <summary>Gives back the oldest write that is ready, and refuses those that have failed.</summary>
    public bool TryRelease(out WaitingWrite write)
    {
        while (HasResult)
        {
            Job job = _jobs.Dequeue();
            ReplyTarget target = job.Taken.Target;
            _waitingBytes -= job.Taken.Command.Length;
            if (--_countByConnection[target.Connection] == 0)
                _countByConnection.Remove(target.Connection);
            if (job.Result is { } command)
            {
                write = job.Taken with { Command = command };
                return true;
            }
            if (job.Error is { } error)
                responder.Fail(target, Code.Overloaded, $"a codec has failed: {error.Message}", Responder.TryLater);
            else
                responder.Fail(target, Code.BadRequest, "a compressed batch is not valid", "Send a plain PUBLISH");
        }
        write = default;
        return false;
    }

    private static bool HasMessages(in StoreCommand command)
    {
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (!TopicCommand.FieldOf(steps.Bytes, TopicStep.MessagesFieldNumber).IsEmpty)
                return true;
        }
        return false;
    }

    private static bool HasCompressed(in StoreCommand command)
    {
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (steps.Field == TopicSteps.StepsFieldNumber && TopicCommand.KindOf(steps.Bytes).MayBeCompressed())
                return true;
        }
        return false;
    }

    // The work returns the command for the log, or null to refuse it.
    private Func<byte[], byte[]?>? WorkFor(in ReplyTarget target, in StoreCommand command)
    {
        // A caller with a key has been checked to be a member.
        if (HasCompressed(command))
            return target.Connection.Caller is null ? Verify : null;
        return TopicsToCompress(command) is { } topics ? CompressorOf(topics) : null;
    }

    private byte[]? Verify(byte[] command) => StepCompression.Verify(command, _scratch) ? command : null;

    private static Func<byte[], byte[]?> CompressorOf(Dictionary<string, BatchCodec> topics) =>
        command => StepCompression.Compress(command, topics);

    // Null if there are none.
    private Dictionary<string, BatchCodec>? TopicsToCompress(in StoreCommand command)
    {
        if (command.Bytes.Length < StepCompression.BatchBytesMin)
            return null;
        Dictionary<string, BatchCodec>? topics = null;
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (TopicCommand.KindOf(steps.Bytes).Row() is not { Batches: StepBatches.Compressible })
                continue;
            string name = Encoding.UTF8.GetString(TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber));
            lock (state.Lock)
            {
                BatchCodec codec = state.Find(name) is { } topic ? StepCompression.CodecOf(topic.Settings) : default;
                if (codec != BatchCodec.None)
                    (topics ??= [])[name] = codec;
            }
        }
        return topics;
    }

    private sealed class Job(WaitingWrite taken, Func<byte[], byte[]?>? work) : IDiskJob
    {
        private volatile bool _hasRun;

        public WaitingWrite Taken { get; } = taken;

        public byte[]? Result { get; private set; } = work is null ? taken.Command : null;

        public Exception? Error { get; private set; }

        public bool IsFinished => work is null || _hasRun;

        public void Write() => Result = work!(Taken.Command);

        public void Sync() => _hasRun = true;

        public void Fail(Exception error)
        {
            Error = error;
            _hasRun = true;
        }
    }
}
