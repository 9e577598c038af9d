using System.CommandLine;
using System.Globalization;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Locks;

/// <summary><c>lock</c>.</summary>
internal sealed class LockCommand(CommandContext context)
{
    private readonly Argument<string> _name = new("NAME") { Description = "the key that exists while it is held" };

    private readonly ProgramArgument _command = new("COMMAND")
    {
        Description = "a program and its arguments, after --",
        Arity = ArgumentArity.OneOrMore,
    };

    private readonly FlagOption<double> _lease = Flag.Seconds(
        "lease", "how long the lock outlives a holder that has crashed", DistributedLock.LeaseDefault.TotalSeconds,
        DistributedLock.LeaseMin.TotalSeconds, DistributedLock.LeaseMax.TotalSeconds).WithoutVariable();

    private readonly FlagOption<double?> _wait = Flag.Value<double?>(
        "wait", "TIME", "give up after this time, such as 30s; 0 does not wait (default: never)",
        text => TimeText.Seconds(text) is >= 0 and <= 1e6 and var seconds
            ? seconds
            : throw ChorusException.Usage($"-wait: '{text}' is not a duration of up to 11 days", "Write it as in 30s"),
        null, null).WithoutVariable();

    public Command Create()
    {
        Command command = new Command(
            "lock", "Waits for a lock, runs a command under it, and exits with the command's code. If the lock is "
                + "lost, it ends the command and all its processes; the exit code is then 4, as after -wait. The "
                + "command gets the fencing token in CHORUS_LOCK_VERSION.")
        {
            _name, _command,
        }
            .WithFlags([.. context.ClusterFlags, _lease, _wait])
            .WithExamples(
                new("Client lock locks/deploy -- ./deploy.sh prod", "one at a time, in the order of arrival"),
                new("Client lock locks/nightly -wait 0 -- ./report.sh", "only if nobody else runs it"));
        // Not Does: after a signal, the exit code is still the command's.
        command.SetAction((parsed, stop) => TopicErrors.GuardAsync(RunAsync(parsed, stop)));
        return command;
    }

    private async Task<int> RunAsync(ParseResult parsed, CancellationToken stop)
    {
        string name = parsed.GetRequiredValue(_name);
        string[] words = parsed.GetRequiredValue(_command);
        if (name.Length == 0 || words[0].Length == 0 || !ByteText.IsText(name))
            throw ChorusException.Usage("the name must be UTF-8, and neither it nor the command may be empty");
        if (!DistributedLock.IsName(name))
            throw ChorusException.Usage(DistributedLock.NameRule, "Choose another name");
        TimeSpan lease = TimeSpan.FromSeconds(parsed.GetValue(_lease));
        await using ClusterAccess cluster = context.Open(parsed, stop);
        await using var store = new KeyValueStore(cluster.Routed!);
        await using HeldLock held =
            await AcquireAsync(store, store.Lock(name, lease), parsed.GetValue(_wait), stop).ConfigureAwait(false);
        using IRunningCommand child =
            OperatingSystem.IsLinux() ? new GuardedCommand(context.Terminal) : new PortableCommand(context.Terminal);
        child.Start(words, "CHORUS_LOCK_VERSION", held.Version.Value.ToString(CultureInfo.InvariantCulture), stop);
        // The lock is lost after 2/3 of its lease, and can expire after 4/5.
        return await child.WaitAsync(grace: lease / 15, held.Lost).ConfigureAwait(false) ?? throw new ChorusException(
            ExitCodes.CheckFailed, "lock_lost", $"the lock {KeyText.Printable(name)} was lost; the command was ended",
            "Its key was deleted, or could not be renewed in time. A longer -lease outlasts longer outages");
    }

    private async Task<HeldLock> AcquireAsync(
        KeyValueStore store, DistributedLock wanted, double? waitSeconds, CancellationToken stop)
    {
        // Unlike the wait, this fails if no server responds.
        if (await wanted.TryAcquireAsync(stop).ConfigureAwait(false) is { } free)
            return free;
        byte[]? holder = await store.GetAsync<byte[]>(wanted.Name, stop).ConfigureAwait(false);
        string state = KeyText.Printable(
            $"the lock {wanted.Name} is " + (holder is null ? "taken" : $"held by {new KeyText(false).Show(holder)}"));
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(stop);
        if (waitSeconds is { } seconds)
            patience.CancelAfter(TimeSpan.FromSeconds(seconds));
        try
        {
            if (waitSeconds != 0)
            {
                await context.Terminal.Error.WriteLineAsync($"{state}; waiting").ConfigureAwait(false);
                return await wanted.AcquireAsync(patience.Token).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (!stop.IsCancellationRequested)
        {
            // The time is over.
        }
        throw new ChorusException(ExitCodes.CheckFailed, "lock_held", state, "The command was not run");
    }
}
