using Chorus.Common.Transfer;
using Chorus.Simulation.Network;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>
/// The thread of a transfer service, beside its process's loop: it wakes when it likes, between any two rounds of the
/// loop, and reads the files that the loop's log is made of.
/// </summary>
internal sealed class TransferThread
{
    private readonly SimulationContext _context;
    private readonly Machine _machine;
    private readonly SimulatedThread _loop;
    private readonly TransferServerPort _port;
    private TransferServer? _server;

    public TransferThread(SimulationContext context, Machine machine, SeededRandom random, Action<Action> guard)
    {
        _context = context;
        _machine = machine;
        _loop = new SimulatedThread(context, machine, random, lagMicros: 300) { Work = () => guard(Work) };
        _port = new TransferServerPort(context.Network, random.Fork(), _loop.Wake);
    }

    /// <summary>Begins to serve.</summary>
    public TransferServer Start(TransferSource source)
    {
        _server = new TransferServer(
            source, _port, _machine.Clock, _context.Plan.Following.Serve,
            new TraceLogger(_context.Trace, _machine.Name))
        {
            Wake = _loop.Wake,
        };
        _context.Network.Listen(_machine.TransferAddress, _port);
        return _server;
    }

    /// <summary>The process is gone.</summary>
    public void End()
    {
        _loop.End();
        _context.Network.StopListening(_machine.TransferAddress, _port);
        _port.End();
    }

    private void Work()
    {
        _server!.DoWork();
        if (_server.NextWorkMicros < long.MaxValue)
            _loop.WakeAt(_machine.Clock.TrueTimeOf(_server.NextWorkMicros));
    }
}
