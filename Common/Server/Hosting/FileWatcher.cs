using System.Collections.Concurrent;
using Chorus.Common.Log;
using Chorus.Common.Snapshots;

namespace Chorus.Common.Hosting;

/// <summary>
/// Checks once a second, on a thread of its own, that the files of a server are still the ones that it wrote. It only
/// reports: the server's loop takes the losses and decides.
/// </summary>
internal sealed class FileWatcher : IDisposable
{
    private const int IntervalMs = 1_000;

    private readonly ConcurrentQueue<LostFile> _lost = new();
    private readonly List<Watch> _watches = [];
    private readonly Lock _checking = new();
    private readonly ManualResetEventSlim _stop = new();
    private readonly Thread _thread;

    /// <summary>Starts the thread.</summary>
    public FileWatcher()
    {
        _thread = new Thread(Run) { Name = "files", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Whether a file of a data directory or a logger's folder holds what the node has acknowledged.</summary>
    public static bool IsOfNode(string name) => name is NodeDirectory.IdentityName or HardStateFile.Name
        || SegmentHeader.TryParseName(name, out _) || SnapshotNames.TryParse(name, out _);

    /// <summary>Watches files of a directory, before any of them is opened for writing.</summary>
    /// <param name="storage">All changes to those files go through it.</param>
    /// <param name="isWatched">Which files, by name.</param>
    /// <param name="remedy">What the operator should do after a loss.</param>
    /// <returns>Ends the watch.</returns>
    public IDisposable Add(PosixStorage storage, Func<string, bool> isWatched, string remedy)
    {
        var watch = new Watch(this, storage.KeepLedger(isWatched), remedy);
        lock (_checking)
            _watches.Add(watch);
        return watch;
    }

    /// <summary>Takes the next loss; null if there is none.</summary>
    public LostFile? TryTake() => _lost.TryDequeue(out LostFile? lost) ? lost : null;

    /// <summary>Checks every file now, as before a server reports that all is on disk.</summary>
    public void CheckAll() => Check(isComplete: true);

    /// <summary>Ends the thread.</summary>
    public void Dispose()
    {
        _stop.Set();
        _thread.Join();
        _stop.Dispose();
    }

    private void Run()
    {
        while (!_stop.Wait(IntervalMs))
            Check(isComplete: false);
    }

    private void Check(bool isComplete)
    {
        lock (_checking)
        {
            foreach (Watch watch in _watches)
            {
                foreach (FileLoss loss in watch.Ledger.Check(isComplete))
                    _lost.Enqueue(new LostFile(loss, watch.Remedy));
            }
        }
    }

    private sealed class Watch(FileWatcher owner, FileLedger ledger, string remedy) : IDisposable
    {
        public FileLedger Ledger => ledger;

        public string Remedy => remedy;

        public void Dispose()
        {
            lock (owner._checking)
                owner._watches.Remove(this);
        }
    }
}

/// <summary>A loss, and what to do about it.</summary>
/// <param name="Loss">The file and what happened.</param>
/// <param name="Remedy">What the operator should do.</param>
internal sealed record LostFile(FileLoss Loss, string Remedy)
{
    /// <summary>The error that stops the server.</summary>
    public LogCorruptionException ToError() => new(
        $"{Loss} while it was in use. Find out what changes files there, such as a clean-up job or a restore. "
            + $"{Remedy}.",
        Loss.FullName);
}
