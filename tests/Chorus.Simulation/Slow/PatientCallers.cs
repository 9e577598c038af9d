using Chorus.Simulation.Clients;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Slow;

/// <summary>
/// Keeps two writes and a read under way. The callers know the leader and outwait any slowness, so a pause in the
/// commits is the cluster's fault.
/// </summary>
internal sealed class PatientCallers(Cluster cluster, SeededRandom random, long unitMicros)
{
    private const int Writers = 2;
    private const int PaddingBytesMax = 880;

    private readonly SimulationContext _context = cluster.Context;
    private readonly SimulatedClient?[] _callers = new SimulatedClient?[Writers + 1];
    private readonly Workload _workload = new()
    {
        IsRunning = false,
        PaddingMax = PaddingBytesMax,
        OperationTimeoutMicros = 10 * unitMicros,
        AttemptTimeoutMicros = 10 * unitMicros,
    };

    private int _elections;
    private int _made;
    private long _nextMicros;

    public bool IsRunning { get; set; } = true;

    /// <summary>The longest pause between two rounds of operations.</summary>
    public long PauseMicrosMax { get; set; } = unitMicros / 4;

    public bool WritesLargeValues { set => _workload.PaddingMax = value ? PaddingBytesMax : 0; }

    /// <summary>Gives an operation to each idle caller.</summary>
    public void Work()
    {
        if (!IsRunning || _context.Events.Now < _nextMicros || cluster.Leader is not { } leader)
            return;
        _nextMicros = _context.Events.Now + random.Between(0, PauseMicrosMax);
        if (_elections != _context.Invariants.Elections)
            Array.Clear(_callers);
        _elections = _context.Invariants.Elections;
        SimulatedNode[] running = [.. cluster.Nodes.Where(node => node.IsRunning)];
        for (int i = 0; i < _callers.Length; i++)
        {
            SimulatedClient caller = _callers[i] ??= new SimulatedClient(
                $"p{++_made}", _context.Events, random.Fork(), _context.Network, _context.History, _workload,
                [.. running.Select(node => node.ClientAddress)]);
            if (caller.IsBusy)
                continue;
            int key = random.Next(_workload.Keys);
            if (i < Writers)
                caller.Ask(OperationKind.Set, key, leader.ClientAddress);
            else
                caller.Ask(OperationKind.Get, key, random.Pick(running).ClientAddress);
        }
    }
}
