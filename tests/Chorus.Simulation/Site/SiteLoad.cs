using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Site;

/// <summary>Writes at the main site: a steady stream into three topics, and more on request.</summary>
internal sealed class SiteLoad
{
    private const long PeriodMicros = 500_000;
    private const int MessageBytes = 1_000;

    // Its size limit makes small files, and trims them within seconds.
    private const string Events = "events";

    // The load trims it to its end all the time.
    private const string Jobs = "jobs";
    private const string Table = "table";

    // For large batches.
    private const string Bulk = "bulk";

    // It is deleted and created again.
    private const string Scratch = "scratch";

    // Many times what the flushes and round trips of a write take, and less than any wait of a Logger.
    private const long WriteMicrosMax = 100_000;

    private readonly SitePlan _plan;
    private readonly FileLedger _files;
    private readonly TopicCaller _caller;
    private readonly TopicState _state;
    private int _periods;
    private int _topics;
    private int _unanswered;

    public SiteLoad(Cluster cluster, SitePlan plan)
    {
        SimulationContext context = cluster.Context;
        _plan = plan;
        _files = context.Files!;
        _caller = new TopicCaller(cluster, "load");
        _state = context.Applied.Store.Topics;
        _state.Sink = context.Files;
        context.Applied.Observer = (index, _, _) => context.Files!.EndCommand(index);
    }

    public bool IsRunning { get; set; } = true;

    /// <summary>Whether the steady stream is interrupted.</summary>
    public bool IsPaused { get; set; }

    /// <summary>The steady writes that begin from then on must be quick. The voters are sound meanwhile.</summary>
    public long TimedFromMicros { get; set; } = long.MaxValue;

    /// <summary>Whether all its commands have been answered.</summary>
    public bool IsIdle => _unanswered == 0;

    public void CreateTopics()
    {
        Create(Kind.Create, Events, new TopicSettings { Partitions = 2, Bytes = 64_000 });
        Create(Kind.Create, Jobs, new TopicSettings { Partitions = 1 });
        Create(Kind.Create, Bulk, new TopicSettings { Partitions = 1 });
        Create(Kind.CreateCompacted, Table, new TopicSettings { Partitions = 1, Compact = true, Bytes = 64_000 });
        while (_topics < _plan.IdleTopics)
            CreateIdleTopic();
    }

    /// <summary>Publishes at a fixed rate. What the cluster does not take at once is dropped.</summary>
    public void Run()
    {
        if (!IsRunning)
            return;
        _caller.Later(PeriodMicros, Run);
        if (IsPaused)
            return;
        string topic = (++_periods % 4) switch { 0 => Table, 1 => Jobs, _ => Events };
        int bytes = (int)(_plan.LoadBytesPerSecond * PeriodMicros / 1_000_000);
        bool isTransaction = _periods % 4 == 2;
        long sentAtMicros = _caller.NowMicros;
        _caller.Write(isTransaction ? Transact(topic, bytes) : Publish(topic, bytes), reply =>
        {
            long tookMicros = _caller.NowMicros - sentAtMicros;
            if (sentAtMicros >= TimedFromMicros && (reply is null || tookMicros > WriteMicrosMax))
                throw new Violation("a Logger delays no write", $"one has taken {tookMicros} us, with reply {reply}");
        });
        if (topic != Jobs)
            return;
        _caller.Later(PeriodMicros / 2, TrimJobs);
        if (_plan.IdleTopics > 0)
            CreateIdleTopic();
    }

    /// <summary>Publishes many batches at once.</summary>
    /// <param name="bytes">How much.</param>
    /// <param name="isTrimmed">Whether they go to a topic that soon trims them.</param>
    public void Burst(int bytes, bool isTrimmed)
    {
        int batchBytes = _caller.Random.Pick([2_000, 20_000, 100_000]);
        string topic = isTrimmed ? _caller.Random.Pick([Events, Jobs]) : Bulk;
        for (int sent = 0; sent < bytes; sent += batchBytes)
            _caller.Write(Publish(topic, batchBytes), _ => { });
    }

    /// <summary>Publishes to a topic that keeps everything, in batches that are copied out of the log.</summary>
    public void Import(int bytes)
    {
        const int BatchBytes = 50_000;
        for (int sent = 0; sent < bytes; sent += BatchBytes)
            _caller.Write(Publish(Bulk, BatchBytes), _ => { });
    }

    public void CreateScratchTopic() => Create(Kind.Create, Scratch, new TopicSettings { Partitions = 2 });

    public void FillScratchTopic()
    {
        for (int count = 0; count < 3; count++)
            _caller.Write(Publish(Scratch, 10_000), _ => { });
    }

    public void DeleteScratchTopic()
    {
        _unanswered++;
        var delete = new TopicStep { Kind = Kind.Delete, Topic = Scratch, TopicId = _state.Find(Scratch)!.Id };
        _caller.Write(TopicCommand.Write(delete), _ => _unanswered--);
    }

    /// <summary>Whether a file belongs to a topic that trims and is not compacted.</summary>
    public bool IsOfPlainTopic(string file) => _state.FindByFiles(_files.KeyOf(file).Files)?.Name is Events or Jobs;

    public void PublishLargeBatch() => _caller.Write(Publish(Bulk, _plan.LargestBytes), _ => { });

    public void SetLargeValue()
    {
        var set = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Set,
            Key = ByteString.CopyFromUtf8("large"),
            Value = ByteString.CopyFrom(new byte[_plan.LargestBytes]),
        };
        _caller.Request(set.ToByteArray(), isWrite: true, _ => { });
    }

    private void TrimJobs()
    {
        Topic jobs = _state.Find(Jobs)!;
        var trim = new TopicStep { Kind = Kind.Trim, Topic = Jobs, TopicId = jobs.Id, Offset = jobs.Partitions[0].End };
        _caller.Write(TopicCommand.Write(trim), _ => { });
    }

    private void CreateIdleTopic() =>
        Create(Kind.Create, $"a-topic-that-nobody-writes-to-{++_topics}", new TopicSettings { Partitions = 1 });

    private void Create(Kind kind, string name, TopicSettings settings)
    {
        _unanswered++;
        _caller.Write(TopicCommand.Write(new TopicStep { Kind = kind, Topic = name, Settings = settings }), reply =>
        {
            _unanswered--;
            if (reply is null && IsRunning)
                Create(kind, name, settings);
        });
    }

    private byte[] Publish(string name, int bytes) => TopicCommand.Write(StepOf(name, bytes));

    // Two batches in one record, beside a key.
    private byte[] Transact(string name, int bytes)
    {
        var edit = new KvCommand { Operation = KvCommand.Types.Operation.Edit, Key = ByteString.CopyFromUtf8("sent") };
        return TopicCommand.Write(edit, [StepOf(name, MessageBytes), StepOf(name, bytes - MessageBytes)]);
    }

    private TopicStep StepOf(string name, int bytes)
    {
        Topic topic = _state.Find(name)!;
        var messages = new TopicMessages();
        for (int number = 0; number < bytes / MessageBytes; number++)
        {
            // Compression must not shorten it.
            byte[] value = new byte[MessageBytes];
            for (int at = 0; at < value.Length; at += sizeof(ulong))
                BitConverter.TryWriteBytes(value.AsSpan(at), _caller.Random.NextBits());
            ByteString key = ByteString.CopyFromUtf8($"k{number % 4}");
            messages.Messages.Add(new TopicMessage { Key = key, Value = UnsafeByteOperations.UnsafeWrap(value) });
        }
        return new TopicStep
        {
            Kind = Kind.Publish,
            Topic = name,
            TopicId = topic.Id,
            Partition = (uint)_caller.Random.Next(topic.Partitions.Length),
            KnowsPartitioner = true,
            Messages = messages.ToByteString(),
        };
    }
}
