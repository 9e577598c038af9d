using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;

namespace Chorus.Kvstore;

/// <summary>Puts a replica together and runs it.</summary>
internal static class KvstoreProcess
{
    /// <summary>Runs until stopped.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(KvstoreOptions options, CancellationToken stop)
    {
        // Weak, so that a state that is being replaced can leave memory.
        var present = new WeakReference(null);
        int CountKeys() => (present.Target as KvStateMachine)?.Count ?? 0;
        return ReplicaProcess.Run(
            options.Process with
            {
                Host = options.Host with { OpenPorts = [.. options.OpenPorts()] },
                Beside = replica => new Beside(
                    FrontDoors.Open(options, replica, CountKeys),
                    new MoverHost(replica, () => (present.Target as KvStateMachine)?.Shards.Table)),
            },
            setting =>
            {
                HostedState state = Open(options, setting);
                present.Target = state.Machine;
                return state;
            },
            stop,
            makeState: () => new KvStateMachine(options.Limits));
    }

    private static HostedState Open(KvstoreOptions options, StateSetting setting)
    {
        if (options.Discards)
            return new HostedState(new DiscardingStateMachine());
        if (setting.Restored is { } restored)
            return new HostedState(restored);
        var store = new KvStateMachine(options.Limits);
        if (!setting.HasSnapshot)
            options.Preload.Fill(store);
        return new HostedState(store);
    }

    private sealed class Beside(FrontDoors? doors, MoverHost mover) : IDisposable
    {
        public void Dispose()
        {
            mover.Dispose();
            doors?.Dispose();
        }
    }
}
