namespace Chorus.SystemTest;

/// <summary>One watcher of each kind.</summary>
internal sealed class Watchers
{
    private readonly Run _run;
    private readonly Watcher[] _all;

    public Watchers(Run run, World world)
    {
        _run = run;
        _all =
        [
            new LibraryWatcher(run, world.Kv, world.KvModel, "KeyChangeLog"),
            new HttpWatcher(run, world.Kv, world.KvModel),
            .. run.IsSharded ? [] : OfOneLog(run, world),
        ];
        foreach (Watcher watcher in _all)
            _ = run.Spawn(watcher.Mirror.Name, watcher.FollowAsync);
    }

    public Task CaughtUpAsync() => _run.UntilClearAsync("all watchers have every acknowledged write", () =>
        Task.FromResult(_all.Where(one => one.IsComplete).Select(one => one.Mirror.FindLag()).Max()));

    public void ExpectAnotherLog()
    {
        foreach (Watcher watcher in _all)
            watcher.ExpectsAnotherLog = true;
    }

    public Task ToldOfAnotherLogAsync() => _run.UntilClearAsync("all watchers are told of the restore", () =>
        Task.FromResult(_all.FirstOrDefault(one => one.ExpectsAnotherLog)?.Mirror.Name));

    private static Watcher[] OfOneLog(Run run, World world) =>
    [
        new LibraryWatcher(run, world.Slots, world.SlotModel, "KeyChangeLog of DiskStorage"),
        new ClientWatcher(run, world, fromLog: true),
        new ClientWatcher(run, world, fromLog: false),
        .. run.Python.Length > 0 ? [new PythonWatcher(run, world, run.Python)] : Array.Empty<Watcher>(),
    ];
}
