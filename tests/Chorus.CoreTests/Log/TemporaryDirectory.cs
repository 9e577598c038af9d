namespace Chorus.Tests.Log;

/// <summary>
/// A directory that goes away with the test. It is in memory where there is room: a shared disk can stall for seconds,
/// and replicas answer that with elections and time-outs that no test has asked for.
/// </summary>
/// <param name="parent">Where it is made instead.</param>
internal sealed class TemporaryDirectory(string? parent = null) : IDisposable
{
    private const string Memory = "/dev/shm";
    private const long RoomBytes = 4L << 30;

    private static readonly string Default =
        Directory.Exists(Memory) && new DriveInfo(Memory).AvailableFreeSpace >= RoomBytes
            ? Memory
            : System.IO.Path.GetTempPath();

    public string Path { get; } =
        Directory.CreateDirectory(System.IO.Path.Combine(parent ?? Default, $"chorus-log-{Guid.NewGuid():n}")).FullName;

    /// <summary>For tests of how files are written.</summary>
    public static TemporaryDirectory OnDisk() => new(System.IO.Path.GetTempPath());

    public void Dispose() => Directory.Delete(Path, recursive: true);
}
