using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Testing;

/// <summary>A machine of a test cluster: its disk, which outlives the process, and the process while one
/// runs.</summary>
/// <param name="world">Time and network.</param>
/// <param name="name">Name of the node.</param>
/// <param name="make">Makes its state machine as it is before the first command.</param>
internal sealed class TestNode(TestWorld world, string name, Func<IStateMachine> make)
{
    private readonly MemoryStorage _storage = new();

    /// <summary>The files of its topics.</summary>
    public MemoryStorage Messages { get; } = new();

    public string Name => name;

    public string PeerAddress => $"{name}:12000";

    public string ClientAddress => $"{name}:11000";

    public string TransferAddress => $"{name}:14000";

    public ulong Incarnation { get; } = world.Random.NextBits() | 1;

    /// <summary>Who begins the cluster.</summary>
    public required Configuration Bootstrap { get; init; }

    /// <summary>The running process; null while there is none.</summary>
    public TestProcess? Process { get; private set; }

    public bool IsLeader => Process is { Replica.Node.Role: Role.Leader };

    /// <summary>The process begins with what is on the disk.</summary>
    public void Start()
    {
        var process = new TestProcess(world, this, _storage, make);
        process.Boot();
        Process = process;
    }

    /// <summary>The process is gone, from one moment to the next.</summary>
    public void Kill()
    {
        Process?.End();
        Process = null;
    }

    /// <summary>A snapshot of another member stands for more than the node had: it begins anew from that.</summary>
    public void BeginAnew()
    {
        Kill();
        Start();
    }
}
