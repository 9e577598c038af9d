using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Kafka.Groups;
using Chorus.Raft;
using Chorus.Tests.Snapshots;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>One store, its leader and a door for the group "g", in simulated time.</summary>
internal sealed class GroupWorld : IKafkaGroupStore
{
    public const uint SessionMs = 10_000;
    public const uint RebalanceMs = 30_000;

    private readonly List<TaskCompletionSource> _sleepers = [];

    public GroupWorld(uint firstDelayMs = 0)
    {
        (Membership, Commits) = (new(this, firstDelayMs), new(this));
        Write(CommandVersions.Enable(CommandVersions.Newest));
    }

    public KvStateMachine Store { get; private set; } = new();

    public KafkaMembership Membership { get; }

    public KafkaCommits Commits { get; }

    public ulong Index { get; set; }

    public Term Term { get; set; } = new(1);

    public long NowMicros { get; set; } = 1_750_000_000_000_000;

    /// <summary>The door's next write waits for it.</summary>
    public Task<bool> NextWriteSucceeds { get; set; } = Task.FromResult(true);

    /// <summary>Runs between the door's next write and its response.</summary>
    public Action? AfterNextWrite { get; set; }

    /// <summary>Only stale reads of this topic succeed, as if its cluster had no leader.</summary>
    public string? UnreachableTopic { get; set; }

    /// <summary>The last write that did not succeed.</summary>
    public byte[] LostWrite { get; private set; } = [];

    /// <summary>Whether each query of the door takes 100 ms.</summary>
    public bool HasSlowReads { get; set; }

    public int Reads { get; private set; }

    public List<string> Warnings { get; } = [];

    public KafkaGroupInfo? Group =>
        KafkaGroupRequests.ReplyOf(Read(KafkaGroupCommand.Query("g", withMembers: true))).Groups.FirstOrDefault();

    /// <summary>A member that offers protocols; its metadata is the same for all.</summary>
    public static KafkaGroupStep Step(
        Kind kind, string id, string instance = "", string metadata = "t", string protocols = "range") => new()
        {
            Kind = kind,
            ProtocolType = "consumer",
            Member = new KafkaMember
            {
                Id = id,
                Instance = instance,
                SessionMs = SessionMs,
                RebalanceMs = RebalanceMs,
                Protocols =
                {
                    protocols.Split(',').Select(
                        name => new KafkaProtocol { Name = name, Metadata = ByteString.CopyFromUtf8(metadata) }),
                },
            },
        };

    /// <summary>The result of a request that must have been answered.</summary>
    public static T Done<T>(Task<T> request)
    {
        Assert.True(request.IsCompleted, "the request still waits");
        return request.Result;
    }

    public Task<KafkaGroupReply> Join(KafkaGroupStep step) => Membership.JoinAsync("g", step, default);

    /// <summary>The leader assigns to each member its own id.</summary>
    public Task<KafkaGroupReply> Sync(string id) => Membership.SyncAsync(
        "g", Caller(id),
        Group!.Members.Select(one => new KafkaMember { Id = one.Id, Assignment = ByteString.CopyFromUtf8(one.Id) }),
        default);

    public KafkaGroupError Heartbeat(string id, string instance = "") =>
        Done(Membership.HeartbeatAsync("g", Caller(id, instance), default).AsTask()).Reply.Error;

    public KafkaCaller Caller(string id, string instance = "") =>
        new() { Id = id, Instance = instance, Generation = id.Length == 0 ? -1 : Group?.Generation ?? 1 };

    /// <summary>Makes a stable group, which the first member leads. An id that begins with s is static.</summary>
    public void Form(params string[] ids)
    {
        foreach (string id in ids)
            _ = Join(Step(Kind.Add, id, id[0] == 's' ? $"{id}-instance" : ""));
        if (ids.Length > 1)
            _ = Join(Step(Kind.Join, ids[0]));
        Pass(100);
        Assert.All(ids, id => Assert.Equal(KafkaGroupError.None, Done(Sync(id)).Error));
        Assert.Equal((KafkaPhase.Stable, ids.Length), (Group!.Phase, Group.Members.Count));
    }

    /// <summary>Lets time pass, in which some members send heartbeats.</summary>
    public void Pass(long ms, params string[] alive)
    {
        SynchronizationContext? context = SynchronizationContext.Current;
        // Without one, a door goes on within the call that wakes it.
        SynchronizationContext.SetSynchronizationContext(null);
        for (; ms > 0; ms -= 100)
        {
            NowMicros += 100_000;
            foreach (string id in alive)
                Heartbeat(id);
            Store.Find<KafkaGroupMachine>()!.BeginDue(Term, NowMicros);
            foreach (byte[] command in Store.Due(NowMicros))
                Write(command);
            TaskCompletionSource[] woken = [.. _sleepers];
            _sleepers.Clear();
            Array.ForEach(woken, sleeper => sleeper.SetResult());
        }
        SynchronizationContext.SetSynchronizationContext(context);
    }

    /// <summary>Goes on with what a snapshot restores.</summary>
    public void Reload()
    {
        using IStateSnapshot snapshot = Store.BeginSnapshot();
        List<byte[]> pieces = [];
        SnapshotWork.TakeAll(snapshot, pieces);
        SnapshotWork.Restore(Store = new KvStateMachine(), Index, snapshot.Digest, pieces);
    }

    public ClientResult Write(byte[] command)
    {
        var response = new ArrayBufferWriter<byte>();
        Code code = Store.Validate(command, out string message);
        if (code == Code.Ok)
            code = Store.Apply(new LogIndex(++Index), NowMicros, command, response);
        return new ClientResult(code, response.WrittenMemory, Index, message, "");
    }

    public ClientResult Read(byte[] query)
    {
        Reads++;
        if (KvCommandView.OperationOf(query) == KvCommand.Types.Operation.KafkaHeartbeat)
            Store.Find<KafkaGroupMachine>()!.Hear(new StoreCommand(query));
        var response = new ArrayBufferWriter<byte>();
        Code code = Store.Query(query, response, out string message);
        return new ClientResult(code, response.WrittenMemory, Index, message, "");
    }

    async ValueTask<ClientResult> IKafkaGroupStore.WriteAsync(byte[] command, CancellationToken cancellation)
    {
        Task<bool> succeeds = NextWriteSucceeds;
        NextWriteSucceeds = Task.FromResult(true);
        if (!await succeeds)
        {
            LostWrite = command;
            return new ClientResult(Code.OutcomeUnknown, default, 0, "no answer", "");
        }
        ClientResult result = Write(command);
        (Action? after, AfterNextWrite) = (AfterNextWrite, null);
        after?.Invoke();
        return result;
    }

    void IKafkaGroupStore.Warn(string message) => Warnings.Add(message);

    void IKafkaGroupStore.NoteFullTopic(string consequence) => Warnings.Add(consequence);

    async ValueTask<ClientResult> IKafkaGroupStore.ReadAsync(
        byte[] query, ReadMode reads, CancellationToken cancellation)
    {
        if (HasSlowReads)
            await ((IKafkaGroupStore)this).DelayAsync(100, cancellation).ConfigureAwait(false);
        return reads != ReadMode.Stale && Encoding.UTF8.GetString(new StoreCommand(query).Key) == UnreachableTopic
            ? new ClientResult(Code.NotLeader, default, 0, "no answer", "")
            : Read(query);
    }

    Task IKafkaGroupStore.DelayAsync(long ms, CancellationToken cancellation)
    {
        _sleepers.Add(new TaskCompletionSource());
        return _sleepers[^1].Task;
    }
}
