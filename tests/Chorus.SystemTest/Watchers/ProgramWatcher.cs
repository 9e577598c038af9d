using System.Diagnostics;

namespace Chorus.SystemTest;

/// <summary>
/// A program that prints changes and can resume at a cursor. Where it reports that its history is gone or its cluster
/// was replaced, the watcher starts over from a consistent export, as a script would.
/// </summary>
internal abstract class ProgramWatcher(Run run, World world, string name) : Watcher(run, world.KvModel, name)
{
    protected enum Ending
    {
        Outage,
        Gap,
        OtherLog,
    }

    protected World World => world;

    /// <summary>Null until the next export.</summary>
    protected string? Cursor { get; set; }

    protected abstract Process Start();

    protected abstract void Take(string line);

    /// <summary>Says why the program ended, and moves the cursor to where it stopped.</summary>
    protected abstract Ending Ended(int exitCode, string errors);

    protected override async Task FollowOnceAsync(CancellationToken stop)
    {
        if (Cursor is null)
        {
            Export export = await Export.TakeAsync(world);
            if (IsComplete)
                Mirror.Reset(export.Entries);
            Cursor = export.Cursor;
        }
        Process process = Start();
        Task<string> errors = process.StandardError.ReadToEndAsync(stop);
        while (await process.StandardOutput.ReadLineAsync(stop) is { } line)
            Take(line);
        await process.WaitForExitAsync(stop);
        Run.Expect((await errors).Length > 0, $"it ends with exit code {process.ExitCode} and gives no reason");
        Ending ending = Ended(process.ExitCode, await errors);
        if (ending == Ending.OtherLog)
            ToldOfAnotherLog(await errors);
        if (ending != Ending.Outage)
            Cursor = null;
    }
}
