using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The folder of a cluster, and the file <c>plan</c> in it.</summary>
internal sealed class ClusterFolder(string path)
{
    private const int LockTriesQuiet = 30;

    private static readonly TimeSpan LockPause = TimeSpan.FromMilliseconds(100);

    private FileStream? _lock;

    public string Path { get; } = System.IO.Path.TrimEndingDirectorySeparator(System.IO.Path.GetFullPath(path));

    /// <summary>The keyring that the tool makes for machines and pods.</summary>
    public string Keys => PathOf("keys");

    /// <summary>The id that a plan of this folder has last had, even one that is gone; empty if none had any.</summary>
    public string LastClusterId => File.Exists(LastIdPath) ? File.ReadAllText(LastIdPath).Trim() : "";

    public string LockPath => PathOf("plan.lock");

    private string PlanPath => PathOf("plan");

    private string LastIdPath => PathOf("last-cluster");

    /// <summary>Whether a keyring is one that <c>push</c> copies to other machines.</summary>
    public static bool IsPushed(string keyring)
    {
        try
        {
            return File.Exists(System.IO.Path.Combine(keyring, ConnectionFiles.Addresses))
                || new ClusterFolder(System.IO.Path.Combine(keyring, "..")).Read() is { UsesSsh: true };
        }
        catch (Exception error) when (error is ChorusException or IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    public string PathOf(string name) => System.IO.Path.Combine(Path, name);

    /// <summary>Keeps other commands from changing the plan or starting processes, until it is disposed.</summary>
    /// <returns>Null if this command holds the lock already.</returns>
    public async Task<IDisposable?> LockAsync(Action<string> warn, CancellationToken stop)
    {
        if (_lock is { CanWrite: true })
            return null;
        Directory.CreateDirectory(Path);
        for (int tries = 1; ; tries++)
        {
            try
            {
                _lock = new FileStream(LockPath, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
                return _lock;
            }
            catch (IOException error) when (IsLocked(error))
            {
                if (tries == LockTriesQuiet)
                    warn($"waiting for another command that is changing the cluster of {Path}");
                await Task.Delay(LockPause, stop).ConfigureAwait(false);
            }
        }
    }

    /// <summary>The plan; null if nothing was started here.</summary>
    /// <param name="name">The file, for a plan that was set aside.</param>
    public ClusterPlan? Read(string name = "plan")
    {
        if (new FileInfo(PathOf(name)) is not { Exists: true, Length: > 0 })
            return null;
        try
        {
            return PlanText.Parse(File.ReadAllText(PathOf(name)));
        }
        catch (Exception error) when (error is FormatException or OverflowException)
        {
            throw ChorusException.Failed(
                "bad_plan", $"{PathOf(name)} is not a valid plan: {error.Message}", "Correct it, or name another -dir");
        }
    }

    public void Write(ClusterPlan plan)
    {
        using var file = new WholeFile(PlanPath);
        file.Writer.Write(PlanText.Of(plan));
        file.Complete();
        if (plan.Groups[0].ClusterId is { Length: > 0 } id && id != LastClusterId)
            File.WriteAllText(LastIdPath, id);
    }

    public void DeletePlan() => File.Delete(PlanPath);

    // EWOULDBLOCK of Linux and of macOS, and the sharing violation of Windows.
    private static bool IsLocked(IOException error) => error.HResult is 11 or 35 or unchecked((int)0x80070020);
}
