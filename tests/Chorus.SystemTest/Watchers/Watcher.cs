namespace Chorus.SystemTest;

/// <summary>A consumer of changes that resumes as the manual says. It runs until the end of the run.</summary>
internal abstract class Watcher(Run run, Store store, string name)
{
    private volatile bool _expectsAnotherLog;

    public Mirror Mirror { get; } = new(run, store, name);

    /// <summary>True from just before a restore until the watcher has been told of it.</summary>
    public bool ExpectsAnotherLog
    {
        get => _expectsAnotherLog;
        set => _expectsAnotherLog = value;
    }

    /// <summary>False for a watcher that may miss changes.</summary>
    public virtual bool IsComplete => true;

    public async Task FollowAsync()
    {
        while (true)
        {
            await FollowOnceAsync(run.Stop);
            await run.PauseAsync(200);
        }
    }

    /// <summary>Follows until the stream ends with something that a consumer can recover from.</summary>
    protected abstract Task FollowOnceAsync(CancellationToken stop);

    protected void ToldOfAnotherLog(string how)
    {
        Run.Expect(ExpectsAnotherLog, $"the cluster was not replaced, and the watcher is told: {how}");
        ExpectsAnotherLog = false;
    }
}
