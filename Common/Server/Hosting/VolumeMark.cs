using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Log;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// A file in the user's state directory that names the volume of a data directory. While that volume is not mounted,
/// the replica founds no cluster. Data that was deleted on a mounted volume is no obstacle.
/// </summary>
/// <remarks>
/// Its lines are <c>data PATH</c>, <c>volume MOUNT-POINT</c> and <c>cluster ID</c>; processes.sh knows the first. Data
/// gets no mark on the root file system, on the volume of the marks themselves, or in a temporary folder.
/// </remarks>
internal sealed class VolumeMark
{
    /// <summary>The value of <c>-founded</c> that switches the guard off, and deletes the mark.</summary>
    public const string None = "none";

    /// <summary>Beyond this number, the marks that were used least recently are deleted.</summary>
    internal const int MarksMax = 1_000;

    private const string MachineIdPath = "/etc/machine-id";
    private const string SharedMemory = "/dev/shm";

    private readonly ReplicaHostOptions _options;
    private readonly MountPoints _mounts;
    private readonly string _data;
    private readonly string _folder;
    private readonly string _machine = Hash(MachineId());
    private readonly string _path;

    private VolumeMark(ReplicaHostOptions options)
    {
        _options = options;
        _mounts = options.ReadMounts();
        _data = Path.TrimEndingDirectorySeparator(Path.GetFullPath(options.DataDirectory));
        _folder = Path.Combine(options.StateDirectory ?? StateDirectoryOfUser(), "chorus", "volumes");
        // Several machines may share a home directory, and have the same paths.
        _path = Path.Combine(_folder, $"{_machine}-{Hash(_data)}");
    }

    /// <summary>The mark of a replica, which need not exist. Null if it has a file of its own, or needs none.</summary>
    /// <remarks>On Windows, a data directory on a missing drive cannot be created at all.</remarks>
    public static VolumeMark? Of(ReplicaHostOptions options) =>
        options is { InMemory: false, FoundedPath: null or None } && !OperatingSystem.IsWindows() ? new(options) : null;

    /// <summary>The error of an empty replica that no cluster admits; null unless its volume is missing.</summary>
    public ChorusException? FindMissingData() => ReadIfUnmounted() is { } mark
        ? Missing($"{_options.Id} had its data on {mark.Volume}, which is not mounted", "begin a new, empty cluster")
        : null;

    /// <summary>Refuses the data of another cluster that the missing volume has covered so far.</summary>
    /// <param name="clusterId">The cluster of the data that is there.</param>
    /// <param name="storage">That data. It may be a restore, which is the cure for a lost volume.</param>
    public void RequireOwnData(Guid clusterId, IStorage storage)
    {
        if (ReadIfUnmounted() is not { } mark || mark.Cluster == $"{clusterId}" || storage.Exists(AncestorsFile.Name))
            return;
        throw Missing(
            $"{_options.Id} had its data on {mark.Volume}, which is not mounted, and {_data} now has the data of "
                + "another cluster",
            "use that data");
    }

    /// <summary>Notes where the data is now. A failure must not keep a replica from starting.</summary>
    public void Write(Guid clusterId, ILogger logger)
    {
        try
        {
            string volume = _mounts.Of(_data);
            if (!NeedsMark(volume))
            {
                if (File.Exists(_path))
                    File.Delete(_path);
                return;
            }
            PrivatePaths.CreateFolder(_folder);
            var mark = new Content(_data, volume, $"{clusterId}");
            if (Read(_path) == mark)
                File.SetLastWriteTimeUtc(_path, DateTime.UtcNow);
            else
                Store(mark);
            Prune(volume);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            logger.FoundedFileUnwritten(_path, error.Message);
        }
    }

    private static string StateDirectoryOfUser()
    {
        if (Environment.GetEnvironmentVariable("XDG_STATE_HOME") is ['/', ..] state)
            return state;
        string home = Environment.GetFolderPath(
            Environment.SpecialFolder.UserProfile, Environment.SpecialFolderOption.DoNotVerify);
        return Path.Combine("/", home, ".local", "state");
    }

    // A host name may change at a boot, which is just when the mark is needed.
    private static string MachineId() =>
        LinesOf(MachineIdPath) is [{ Length: > 0 } id, ..] ? id : Environment.MachineName;

    private static string Hash(string text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)), 0, 8);

    private static string[] LinesOf(string path)
    {
        try
        {
            return File.Exists(path) ? File.ReadAllLines(path) : [];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }

    private static Content? Read(string path) =>
        LinesOf(path).Select(line => line.Split(' ', 2)).ToArray()
            is [["data", var data], ["volume", var volume], ["cluster", var cluster]]
            ? new Content(data, volume, cluster)
            : null;

    private Content? ReadIfUnmounted()
    {
        if (_options.FoundedPath == None || Read(_path) is not { } mark)
            return null;
        // A disk that is mounted further down has taken the volume's place.
        bool isMounted = _mounts.Contains(mark.Volume) || MountPoints.IsWithin(_mounts.Of(_data), mark.Volume);
        return isMounted ? null : mark;
    }

    private bool NeedsMark(string volume)
    {
        if (_options.FoundedPath == None || volume is "/" or SharedMemory || volume == _mounts.Of(_folder))
            return false;
        string temporary = MountPoints.Resolve(Path.GetTempPath());
        return volume != _mounts.Of(temporary) || !MountPoints.IsWithin(MountPoints.Resolve(_data), temporary);
    }

    private void Store(Content mark)
    {
        string name = Path.GetFileName(_path);
        byte[] text = Encoding.UTF8.GetBytes($"data {mark.Data}\nvolume {mark.Volume}\ncluster {mark.Cluster}\n");
        new PosixStorage(_folder).Replace(name, $"{name}.tmp", text);
    }

    // It looks for deleted data only on the replica's own volume, because a call to another one may hang.
    private void Prune(string volume)
    {
        IEnumerable<string> newestFirst = Directory.GetFiles(_folder).OrderByDescending(File.GetLastWriteTimeUtc);
        int kept = 0;
        foreach (string path in newestFirst.Where(path => path != _path))
        {
            bool isOfMachine = Path.GetFileName(path).StartsWith(_machine, StringComparison.Ordinal);
            bool isObsolete = isOfMachine && Read(path) is { } mark && mark.Volume == volume
                && !NodeDirectory.Exists(mark.Data);
            if (isObsolete || ++kept >= MarksMax)
                File.Delete(path);
        }
    }

    // Its service manager tries again after this exit code.
    private ChorusException Missing(string cause, string alternative) => new(
        ExitCodes.Unreachable, "data_missing", cause,
        $"Mount that volume, or restore a backup. To {alternative} instead, start once with -founded {None}, or "
            + $"delete {_path}");

    private sealed record Content(string Data, string Volume, string Cluster);
}
