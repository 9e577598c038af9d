using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Locks;

/// <summary>A user's command with all its processes, which get this process's signals and do not outlive it.</summary>
/// <remarks>
/// For Linux. The command stays in this process group, so that it can use the terminal as any part of a pipeline does.
/// </remarks>
internal sealed class GuardedCommand(Terminal terminal) : IRunningCommand
{
    // SIGHUP, SIGINT, SIGQUIT and SIGTERM; SIGUSR1 and SIGUSR2.
    private static readonly int[] EndingSignals = [1, 2, 3, 15];
    private static readonly int[] UserSignals = [10, 12];

    // timeout(1) and systemd signal this process first, and the others right after it.
    private static readonly TimeSpan GroupDelay = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan RepeatWindow = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan QuietWait = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan KillPatience = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly List<PosixSignalRegistration> _registrations = [];
    private readonly Dictionary<int, long> _lastHandled = [];
    private CommandGuard? _guard;
    private CommandProcesses? _processes;
    private Task<int>? _exit;
    private int _id;
    private volatile bool _wasSignalled;
    private bool _killsOnSignal;

    public void Start(string[] words, string variable, string value, CancellationToken stop)
    {
        string mark = $"CHORUS_LOCK_{Guid.NewGuid():N}";
        lock (_gate)
        {
            try
            {
                _guard = new CommandGuard(mark);
                foreach (int signal in EndingSignals.Concat(UserSignals))
                    _registrations.Add(PosixSignalRegistration.Create((PosixSignal)signal, Forward));
                stop.ThrowIfCancellationRequested();
                _id = LinuxProcess.Start(
                    words, terminal.Folder, new Dictionary<string, string> { [variable] = value, [mark] = "1" });
            }
            catch (Win32Exception error)
            {
                throw IRunningCommand.NotStarted(_guard is null ? CommandGuard.Shell : words[0], error);
            }
            // The command may have missed what was sent to the group until now. Twice is better than never.
            _guard.ForgetSignals();
            _guard.Watch([_id]);
            _processes = new CommandProcesses(_id, mark);
            _exit = Task.Factory.StartNew(
                () => LinuxProcess.Wait(_id), CancellationToken.None, TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
        }
    }

    /// <remarks>What the command leaves in the background goes on. After a signal, it is waited for.</remarks>
    public async Task<int?> WaitAsync(TimeSpan grace, CancellationToken lost)
    {
        await ((Task)_exit!).WaitAsync(lost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasEnded = _exit.IsCompleted && (!WasSignalled() || await WaitForRestAsync(lost).ConfigureAwait(false));
        if (!hasEnded)
            await EndAsync(grace).ConfigureAwait(false);
        lock (_gate)
            _guard!.Dismiss();
        return hasEnded ? await _exit.ConfigureAwait(false) : null;
    }

    public void Dispose()
    {
        _registrations.ForEach(registration => registration.Dispose());
        lock (_gate)
        {
            _guard?.Dispose();
            _guard = null;
        }
    }

    // A signal for the group may end the command before the handler of this process runs.
    private bool WasSignalled()
    {
        lock (_gate)
            return _wasSignalled || _guard!.HasCaughtAny(EndingSignals);
    }

    // A shell ends at once, while the program that it has started still cleans up.
    private async Task<bool> WaitForRestAsync(CancellationToken lost)
    {
        int[] rest = await WaitForAllAsync(QuietWait, lost).ConfigureAwait(false);
        if (rest.Length == 0 || lost.IsCancellationRequested)
            return rest.Length == 0;
        lock (_gate)
            _killsOnSignal = true;
        // Not awaited: a full pipe or a closed terminal must not delay the reaction to a loss.
        _ = Task.Run(
            () => terminal.Error.WriteLine(
                $"keeping the lock until process {string.Join(", ", rest)} has ended; another signal kills it"),
            CancellationToken.None);
        rest = await WaitForAllAsync(TimeSpan.MaxValue, lost).ConfigureAwait(false);
        return rest.Length == 0;
    }

    private async Task EndAsync(TimeSpan grace)
    {
        lock (_gate)
            _processes!.Send(LinuxProcess.Terminate);
        await WaitForAllAsync(grace, CancellationToken.None).ConfigureAwait(false);
        lock (_gate)
            _processes.Kill();
        if (await WaitForAllAsync(KillPatience, CancellationToken.None).ConfigureAwait(false) is [int id, ..])
        {
            throw new ChorusException(
                ExitCodes.CheckFailed, "lock_lost", $"the lock was lost, and process {id} cannot be ended",
                "End it yourself. Another user's process is out of reach: put sudo before Client, not after --");
        }
    }

    /// <returns>The processes that still run.</returns>
    private async Task<int[]> WaitForAllAsync(TimeSpan patience, CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            int[] running = FindAndWatch();
            // One that starts another and ends during a search hides both from it.
            if (running.Length == 0)
                running = FindAndWatch();
            if (running.Length == 0 || stop.IsCancellationRequested || Stopwatch.GetElapsedTime(start) >= patience)
                return running;
            await Task.Delay(PollInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private int[] FindAndWatch()
    {
        lock (_gate)
        {
            int[] running = _processes!.Find();
            _guard!.Watch(running);
            return running;
        }
    }

    private void Forward(PosixSignalContext context)
    {
        context.Cancel = true;
        int signal = (int)context.Signal;
        bool isEnding = EndingSignals.Contains(signal);
        if (isEnding)
            _wasSignalled = true;
        Thread.Sleep(GroupDelay);
        lock (_gate)
        {
            if (_guard is null || _processes is null)
                return;
            bool wentToGroup = _guard.HasCaught(signal);
            if (_lastHandled.TryGetValue(signal, out long last) && Stopwatch.GetElapsedTime(last) < RepeatWindow)
                return;
            if (isEnding && _killsOnSignal)
                _processes.Kill();
            else if (isEnding && wentToGroup)
                _processes.SendToOtherGroups(signal);
            else if (isEnding)
                _processes.Send(signal);
            else if (!_exit!.IsCompleted && (!wentToGroup || CommandProcesses.IsInOtherGroup(_id)))
                LinuxProcess.Send(_id, signal);
            _lastHandled[signal] = Stopwatch.GetTimestamp();
        }
    }
}
