namespace Chorus.SystemTest;

/// <summary>A replica. It keeps its name and addresses over restarts, replacements and restores.</summary>
internal sealed class Node
{
    public const long HeapBytes = 256 << 20;

    private readonly string[] _flags;

    public Node(Run run, Programs programs, string name, string program, string[] flags)
    {
        Name = name;
        // The failing keys of a flood need 40 MB, and queues may take only a quarter of the memory quota.
        long heapBytes = run.Soak is not null ? 0 : run.HasFlood ? 4 * HeapBytes : HeapBytes;
        Server = new Server(run, programs, name, program, heapBytes);
        Disk = Path.Combine(run.Folder, name);
        (Port, Join, Transfer, Feed, Http, Memcached) = (
            programs.NewAddress(name), programs.NewAddress(name), programs.NewAddress(name), programs.NewAddress(name),
            programs.NewAddress(name), programs.NewAddress(name));
        Cs733 = run.Soak is null ? "" : programs.NewAddress(name);
        Kafka = run.HasKafka || run.HasBucket ? programs.NewAddress(name) : "";
        Identity =
        [
            "-id", name, "-data", Data, "-port", Port, "-raft", programs.NewAddress(name), "-hrecov", Transfer,
            "-feed", Feed,
        ];
        string[] tuning = run.Soak?.ServerFlags ??
        [
            "-chaos", "-election", "500", "-heartbeat", "100",
            // A sharded run keeps its logs, so that watchers must see every change instead of starting over. With a
            // bucket, the Logger must meet no gap unless that is the test.
            "-snapshot", "1M",
            "-keep", run.IsSharded || run.HasFarLoggers || (run.HasBucket && !run.IsUnattended) ? "2G" : "1M",
            "-keepfor", "0",
        ];
        string[] doors = Path.GetFileName(program) != "Kvstore" ? []
            : run.HasKafka ? ["-kafka", Kafka, "-kafka-group-session", "20000"]
            : run.HasBucket ? ["-kafka", Kafka, "-kafka-group-delay", "0", "-history"]
            : run.Soak is null ? ["-memcached", Memcached]
            : ["-memcached", Memcached, "-cs733", Cs733];
        string[] access = run.HasPlainPorts ? [] : PortAccess.Flags;
        _flags = [.. Identity, "-hjoin", Join, "-http", Http, .. tuning, .. access, .. flags, .. doors];
    }

    public string Name { get; }

    public Server Server { get; }

    /// <summary>The folder around the data directory; scripts/system-test may mount a small disk there.</summary>
    public string Disk { get; }

    public bool HasSmallDisk => File.Exists(Path.Combine(Disk, "small"));

    public string Data => Path.Combine(Disk, "data");

    public string Port { get; }

    public string Join { get; }

    public string Transfer { get; }

    public string Feed { get; }

    public string Http { get; }

    public string Memcached { get; }

    public string Kafka { get; }

    /// <summary>Only in a soak: the protocol has no authentication.</summary>
    public string Cs733 { get; }

    /// <summary>The flags that the server and <c>Client restore</c> share.</summary>
    public string[] Identity { get; }

    public void Start(params string[] more) => Server.Start([.. _flags, .. more]);

    public void StartKeepingLog() => StartWithLarge("-keep");

    public void StartWithoutSnapshots() => StartWithLarge("-snapshot");

    /// <summary>Starts a process that the cluster is expected to refuse.</summary>
    public void StartDoomed() => Server.Start(_flags, mayExit: true);

    public async Task WipeAsync()
    {
        await Server.KillAsync();
        Directory.Delete(Data, recursive: true);
    }

    private void StartWithLarge(string size) =>
        Server.Start(_flags.Select((flag, i) => i > 0 && _flags[i - 1] == size ? "2G" : flag));
}
