using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;

namespace Chorus.Simulation.Topics;

/// <summary>One life of a process that runs the production member or worker. It can be paused and killed.</summary>
internal sealed class MemberProcess(TopicCaller caller) : IMemberHost
{
    private long _pausedUntilMicros;
    private long _leaseEndMs = long.MinValue;

    /// <summary>Whether it was killed. What it has sent may still arrive.</summary>
    public bool HasEnded { get; set; }

    /// <summary>Gets each commit that the cluster has applied.</summary>
    public Action<TopicStep>? Committed { get; set; }

    public long NowMs => caller.NowMicros / 1_000;

    /// <summary>Holds back all its events for a while. They then come in any order.</summary>
    public void Pause(long micros) => _pausedUntilMicros = caller.NowMicros + micros;

    /// <summary>Runs an event, unless the process is dead, and not before its pause has ended.</summary>
    public void Run(Action action)
    {
        if (HasEnded)
            return;
        if (caller.NowMicros >= _pausedUntilMicros)
            action();
        else
            caller.Later(_pausedUntilMicros - caller.NowMicros + caller.Random.Between(0, 1_000), () => Run(action));
    }

    /// <summary>A message begins. The cluster must have granted a lease that lasts until now.</summary>
    public void CheckLease()
    {
        if (NowMs >= _leaseEndMs)
            throw new Violation("no message begins after the lease", $"that of {caller.Name} ended at {_leaseEndMs}");
    }

    public void After(long delayMs, Action action) => caller.Later(delayMs * 1_000, () => Run(action));

    public void BeforeSending(Action action) => caller.Later(caller.Random.Between(0, 1_000), () => Run(action));

    public void Write(byte[] command, Action<ClientResult> done)
    {
        TopicStep step = new StoreCommand(command).ReadTopicSteps()!.Steps[0];
        long sentMs = NowMs;
        caller.Request(command, isWrite: true, result =>
        {
            if (result.IsOk && step.Kind == TopicStep.Types.Kind.Join)
                _leaseEndMs = sentMs + step.LeaseMs;
            if (result.IsOk && step.Kind == TopicStep.Types.Kind.Commit)
                Committed?.Invoke(step);
            Run(() => done(result));
        });
    }

    public void Read(byte[] query, Action<ClientResult> done) =>
        caller.Request(query, isWrite: false, result => Run(() => done(result)));
}
