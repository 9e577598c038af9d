using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Member = Chorus.Common.Protocol.Member;

namespace Chorus.Tests.Shards;

/// <summary>Groups that are one state machine each, without a log. Time passes only in waits.</summary>
internal sealed class MemoryGroups : IShardNetwork
{
    private readonly List<Group> _groups = [];

    public MemoryGroups(params string[] names)
    {
        _groups.AddRange(names.Select((name, i) => new Group(name, i)));
        Own = _groups[0];
        Admin = new ShardAdmin(new ShardCalls(this, default));
        Router = new ShardRouter(this, 5_000);
    }

    public ShardAdmin Admin { get; }

    public ShardRouter Router { get; }

    public long NowMs { get; set; } = 1_800_000_000_000;

    /// <summary>Runs before each step or export of the mover.</summary>
    public Action<ShardStep.Types.Kind> BeforeStep { get; set; } = _ => { };

    /// <summary>The servers that clients were given: the home, unless a test has restored it.</summary>
    public Group Own { get; set; }

    /// <summary>Further replicas that each status lists.</summary>
    public List<MemberStatus> Followers { get; } = [];

    /// <summary>Runs whenever time has passed.</summary>
    public Action? Waits { get; set; }

    public ShardLayout Layout => Own.Machine.Shards.Table!.Layout;

    public Group this[string name] => _groups.Single(group => group.Name == name);

    /// <summary>Starts an empty cluster; its name is its address.</summary>
    public Group Add(string name)
    {
        _groups.Add(new Group(name, _groups.Count));
        return _groups[^1];
    }

    /// <summary>Runs a mover until no move is wanted, or for a minute.</summary>
    public async Task SettleAsync(ShardMoverOptions? options = null)
    {
        using var stop = new CancellationTokenSource();
        long until = NowMs + 60_000;
        int idle = 0;
        Waits = () =>
        {
            idle = Layout.HasMoves ? 0 : idle + 1;
            if (idle > 10 || NowMs > until)
                stop.Cancel();
        };
        var mover = new ShardMover(this, options ?? new ShardMoverOptions { PieceBytesMax = 512 }, NullLogger.Instance);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => mover.RunAsync(stop.Token));
        Waits = null;
    }

    /// <summary>Runs the first check of a cluster's sentry, as after a start.</summary>
    public ShardPermit Check(Group group)
    {
        using var stop = new CancellationTokenSource();
        (Group own, Action? waits, var permit) = (Own, Waits, new ShardPermit());
        (Own, Waits) = (group, stop.Cancel);
        var sentry = new ShardSentry(this, () => group.Machine.Shards.Table, permit, NullLogger.Instance);
        Assert.True(sentry.RunAsync(stop.Token).IsCanceled);
        (Own, Waits) = (own, waits);
        return permit;
    }

    public ValueTask<ClientResult> WriteAsync(ShardGroup? group, ReadOnlyMemory<byte> command, ShardCall call)
    {
        if (ShardCommand.TryReadStep(command.Span, out ShardStep? step, out _))
            BeforeStep(step.Kind);
        return Ask(group, found => found.Apply(command.Span, NowMs));
    }

    public ValueTask<ClientResult> ReadAsync(ShardGroup? group, ReadOnlyMemory<byte> query, ShardCall call) =>
        Ask(group, found =>
        {
            var answer = new ArrayBufferWriter<byte>();
            Code code = found.Machine.QueryAt(
                (NowMs + found.ClockAheadMs) * 1_000, query.Span, answer, out string message);
            return new ClientResult(code, answer.WrittenMemory, found.Index, message, "");
        });

    public ValueTask<ClientResult> StatusAsync(ShardGroup? group, ShardCall call) => Ask(group, found => new(
        Code.Ok,
        new Status
        {
            Id = $"{found.Name}0",
            Role = "leader",
            ClusterId = found.ClusterId,
            DiskHangs = found.DiskHangs,
            CommitsHang = found.CommitsHang,
            WritesRefused = found.WritesRefused,
            Members =
            {
                new MemberStatus { Member = new Member { Id = found.Name, ClientAddress = found.Name } },
                Followers,
            },
            ClusterQuotaBytes = found.QuotaBytes,
            ClockAheadMs = found.WallAheadMs - found.ClockAheadMs,
            StateBytes = (ulong)((Chorus.Common.State.IStateSize)found.Machine).UsedBytes,
        }.Examined().ToByteArray(),
        0, "", ""));

    public Task DelayAsync(long ms, CancellationToken cancellation)
    {
        NowMs += Math.Max(1, ms);
        foreach (Group group in _groups.Where(group => !group.IsDown))
        {
            foreach (byte[] due in group.Machine.Due(NowMs * 1_000))
                group.Apply(due, NowMs);
        }
        Waits?.Invoke();
        return cancellation.IsCancellationRequested ? Task.FromCanceled(cancellation) : Task.CompletedTask;
    }

    public void Learn(ShardLayout layout)
    {
    }

    private ValueTask<ClientResult> Ask(ShardGroup? group, Func<Group, ClientResult> ask)
    {
        Group? found = group is null ? Own : _groups.Find(one => one.Name == group.Members[0].ClientAddress);
        // A client talks only to the cluster that it was made for.
        return new(found is { IsDown: false }
            && (group is not { ClusterId.IsEmpty: false } || group.ClusterId == found.ClusterId)
            ? ask(found)
            : new ClientResult(Code.NotLeader, default, 0, "no server could be reached", "")
            {
                IsOtherCluster = found is { IsDown: false },
            });
    }

    internal sealed class Group(string name, int number)
    {
        public string Name { get; set; } = name;

        public ByteString ClusterId { get; } = ByteString.CopyFrom([(byte)(number + 2), .. new byte[15]]);

        public KvStateMachine Machine { get; set; } = new();

        public ulong Index { get; set; }

        /// <summary>The commands from index 1 on; empty where the gate would have kept one out.</summary>
        public List<byte[]> Commands { get; } = [];

        public bool IsDown { get; set; }

        public bool DiskHangs { get; set; }

        public bool CommitsHang { get; set; }

        public string WritesRefused { get; set; } = "";

        /// <summary>How far the time in its log is wrong.</summary>
        public long ClockAheadMs { get; set; }

        /// <summary>How far the clock of its machine is wrong.</summary>
        public long WallAheadMs { get; set; }

        public ulong QuotaBytes { get; set; }

        /// <summary>What was applied, for backups.</summary>
        public List<(ulong Index, long TimeMs, byte[] Command)> Log { get; } = [];

        public ClientResult Apply(ReadOnlySpan<byte> command, long nowMs)
        {
            Log.Add((Index + 1, nowMs, command.ToArray()));
            var answer = new ArrayBufferWriter<byte>();
            Code code = Machine.Apply(new LogIndex(++Index), (nowMs + ClockAheadMs) * 1_000, command, answer);
            Commands.Add(code == Code.Refused ? [] : command.ToArray());
            return new ClientResult(code, answer.WrittenMemory, Index, "", "");
        }
    }
}
