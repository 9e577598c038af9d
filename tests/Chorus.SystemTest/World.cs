namespace Chorus.SystemTest;

/// <summary>The servers of a run and their models.</summary>
internal sealed class World : IDisposable
{
    public const int SlotBytes = 32 << 10;

    public World(Run run)
    {
        PortAccess.Open(run);
        Programs = new Programs(run);
        Kv = new Cluster(run, Programs, "kv", "Kvstore");
        Groups = run.IsSharded
            ? [Kv, new Cluster(run, Programs, "ga", "Kvstore"), new Cluster(run, Programs, "gb", "Kvstore")]
            : [Kv];
        Slots = new Cluster(
            run, Programs, "slots", "DiskStorage", replicas: 3,
            "-slots", $"{Store.ModelSlots + 16}", "-slotsize", $"{SlotBytes}");
        Logger = new LateLogger(run, Programs, Clusters);
        KvModel = new Store(run, hasSlots: false);
        SlotModel = new Store(run, hasSlots: true);
    }

    public Programs Programs { get; }

    public Cluster Kv { get; }

    /// <summary>The groups of a sharded run, the home first.</summary>
    public Cluster[] Groups { get; }

    public Cluster Slots { get; }

    public Cluster[] Clusters => [Kv, Slots];

    public LateLogger Logger { get; }

    public Store KvModel { get; }

    public Store SlotModel { get; }

    public void Dispose()
    {
        Programs.Dispose();
        Array.ForEach(Groups, group => group.Dispose());
        Slots.Dispose();
    }
}
