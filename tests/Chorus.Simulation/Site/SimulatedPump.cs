using System.Runtime.ExceptionServices;
using Chorus.Common.Recovery;
using Chorus.Common.Transfer;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>Runs production code that blocks, in simulated time.</summary>
/// <remarks>
/// Several Loggers wait at once, so each needs a stack of its own. The code runs on a thread, but only while the
/// simulator's thread waits for it, which keeps a run deterministic. The callbacks of a wait run on the simulator's
/// thread, so that the threads change places only when a wait ends.
/// </remarks>
internal sealed class SimulatedPump : IPump
{
    private readonly Machine _machine;
    private readonly SimulatedThread _loop;
    private readonly TransferClientPort _requests;
    private readonly TransferClientPort _stream;

    // Not the slim kinds, which yield while they spin. On a busy machine that costs a whole turn each time.
    private readonly AutoResetEvent _toCode = new(false);
    private readonly AutoResetEvent _toWorld = new(false);
    private Thread? _thread;
    private Wait? _wait;
    private ExceptionDispatchInfo? _error;
    private bool _hasEnded;

    public SimulatedPump(SimulationContext context, Machine machine, SeededRandom random, Action<Action> guard)
    {
        _machine = machine;
        _loop = new SimulatedThread(context, machine, random, lagMicros: 100) { Work = () => guard(Work) };
        _requests = new(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake) { Tap = Ignore };
        _stream = new(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake) { Tap = Ignore };
    }

    public ITransferClientTransport Transport => _requests;

    /// <summary>A second transport, whose messages end the waits too.</summary>
    public ITransferClientTransport Stream => _stream;

    /// <summary>Runs the code until it first waits.</summary>
    public void Start(Action code)
    {
        _thread = new Thread(() => Run(code)) { IsBackground = true };
        _thread.Start();
        Resume();
        _loop.Wake();
    }

    public void WorkUntil(Func<bool> isOver, Action work, Func<long> nextMicros)
    {
        if (isOver())
            return;
        _wait = new Wait(isOver, work, nextMicros);
        _toWorld.Set();
        _toCode.WaitOne();
        if (_hasEnded)
            throw new KilledException();
    }

    /// <summary>The process is gone.</summary>
    public void End()
    {
        _hasEnded = true;
        _loop.End();
        _requests.End();
        _stream.End();
        if (_wait is not null)
            Resume();
    }

    private static void Ignore(byte[] header, byte[] body)
    {
    }

    private void Run(Action code)
    {
        _toCode.WaitOne();
        try
        {
            code();
        }
        catch (KilledException)
        {
        }
        catch (Exception error)
        {
            _error = ExceptionDispatchInfo.Capture(error);
        }
        _toWorld.Set();
    }

    private void Resume()
    {
        _wait = null;
        _toCode.Set();
        _toWorld.WaitOne();
        _error?.Throw();
    }

    private void Work()
    {
        if (_wait is not { } wait)
            return;
        wait.Work();
        if (wait.IsOver())
        {
            Resume();
            _loop.Wake();
        }
        else if (_requests.HasMessages || _stream.HasMessages)
        {
            // A real poller does not sleep while a socket has messages.
            _loop.WakeAt(_machine.Clock.TrueTimeOf(_machine.Clock.MonotonicMicros + 1_000));
        }
        else
        {
            _loop.WakeAt(_machine.Clock.TrueTimeOf(wait.NextMicros()));
        }
    }

    private sealed record Wait(Func<bool> IsOver, Action Work, Func<long> NextMicros);

    // Unlike a cancellation, it gives the code no chance to flush.
    private sealed class KilledException : Exception;
}
