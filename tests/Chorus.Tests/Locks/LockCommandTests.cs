using System.Diagnostics;
using Chorus.Client.Locks;
using Chorus.Common.Client;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Locks;

/// <summary><c>Client lock</c> and the library's watch, against a real replica.</summary>
public sealed class LockCommandTests : IDisposable
{
    private readonly RunningStore _servers = new();

    public void Dispose() => _servers.Dispose();

    [LinuxFact]
    public async Task A_command_runs_under_the_lock_and_ends_with_all_its_processes_if_it_is_lost()
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(_servers.Home.ClientAddress));
        Assert.Equal(7, Lock("--", "sh", "-c", "echo $CHORUS_LOCK_VERSION > token; exit 7"));
        Assert.Equal(128 + 13, Lock("--", "sh", "-c", "kill -PIPE $$"));
        Assert.Equal(2, _servers.Program.Run(["lock", "a{}b", "--", "true"]));
        Assert.Equal(127, Lock("--", "no-such-program"));
        await using (HeldLock held = (await store.Lock("job", holder: "ann").TryAcquireAsync())!)
        {
            Assert.InRange(ulong.Parse(Read("token"), provider: null), 1UL, held.Version.Value - 1);
            Assert.Equal(4, Lock("-wait", "0", "--", "touch", "ran"));
            Assert.Equal(4, Lock("-wait", "50ms", "--", "touch", "ran"));
            Assert.Contains("held by ann", _servers.Program.Error, StringComparison.Ordinal);
        }

        // An orphan, a child without the environment, and the command itself ignore SIGTERM.
        const string Stubborn = "trap '' TERM; (sleep 99 & echo $! > ids); env -i sleep 99 & echo $! $$ >> ids; wait";
        Task<int> running = Task.Run(() => Lock("-lease", "4", "--", "sh", "-c", Stubborn));
        Waiting.Poll(() => Read("ids").Split().Length == 3, "the command runs");
        await store.DeleteAsync("job");

        Assert.Equal(4, await running);
        Assert.Contains("was lost", _servers.Program.Error, StringComparison.Ordinal);
        Waiting.Poll(() => !Read("ids").Split().Any(IsRunning), "its processes are gone");
        Assert.False(File.Exists(Path.Combine(_servers.Program.Folder, "ran")));
    }

    [LinuxFact]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public void A_program_is_found_and_given_its_arguments_as_by_a_shell()
    {
        string script = Path.Combine(_servers.Program.Folder, "true");
        File.WriteAllText(script, "echo \"$@\" > arguments; exit 5");
        File.SetUnixFileMode(script, UnixFileMode.UserRead | UnixFileMode.UserExecute);

        Assert.Equal(0, Lock("--", "true"));
        Assert.Equal(5, Lock("./true", "-l", "--all"));
        Assert.Equal("-l --all", Read("arguments"));
    }

    [LinuxFact]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public void A_flag_after_the_program_is_refused_if_it_could_be_meant_for_either()
    {
        string script = Path.Combine(_servers.Program.Folder, "x");
        File.WriteAllText(script, "echo \"$@\" > arguments");
        File.SetUnixFileMode(script, UnixFileMode.UserRead | UnixFileMode.UserExecute);

        string[] lines =
            ["prod -wait 0", "-timeout=30", "pods -o json", "up --timeout 300", "-l -lease 5", "--help", "log -- file"];
        foreach (string line in lines)
        {
            Assert.Equal(2, Lock(["./x", .. line.Split(' ')]));
            Assert.Contains("Write -- before", _servers.Program.Error, StringComparison.Ordinal);
            Assert.Equal(0, Lock(["--", "./x", .. line.Split(' ')]));
            Assert.Equal(line, Read("arguments"));
        }
    }

    // In a session of its own, where a signal for the group reaches nothing else.
    [LinuxFact]
    public void A_signal_arrives_once_and_the_lock_outlasts_the_cleaning_up()
    {
        const string Script = "trap 'echo yes > started' USR1; /bin/sh tool & wait; wait";
        File.WriteAllText(Path.Combine(_servers.Program.Folder, "tool"), """
            PATH=/usr/bin:/bin
            trap 'echo signal >> said' TERM
            echo $$ > ready
            until [ -e finish ]; do sleep 0.05; done
            """);
        foreach (string target in (string[])["", "-"])
        {
            using Process client = StartInSession("/bin/sh", "-c", Script);
            AwaitStart(client);
            Process.Start("/bin/sh", ["-c", $"kill -TERM {target}{client.Id}"]).WaitForExit();
            while (client.StandardError.ReadLine() is { } line && !line.StartsWith("keeping", StringComparison.Ordinal))
                continue;

            Assert.Equal("signal", Read("said"));
            Assert.Equal(4, Lock("-wait", "0", "--", "true"));
            File.WriteAllText(Path.Combine(_servers.Program.Folder, "finish"), "");
            Assert.True(client.WaitForExit(Waiting.Patience));
            Assert.Equal(128 + 15, client.ExitCode);
            foreach (string name in (string[])["ready", "started", "said", "finish"])
                File.Delete(Path.Combine(_servers.Program.Folder, name));
        }
    }

    [LinuxFact]
    public void A_signal_for_the_group_reaches_a_descendant_that_has_left_it()
    {
        File.WriteAllText(Path.Combine(_servers.Program.Folder, "tool"), """
            trap 'echo signal >> said' TERM
            echo $$ > ready
            until [ -e finish ] || [ ! -e ready ]; do sleep 0.05; done
            """);
        using Process client = StartInSession("/bin/sh", "-c", "export PATH=/usr/bin:/bin; setsid sh tool; true");
        Waiting.Poll(() => Read("ready") != "", "the command runs");

        Process.Start("/bin/sh", ["-c", $"kill -TERM -{client.Id}"]).WaitForExit();

        Waiting.Poll(() => Read("said") != "", "the descendant has the signal");
        File.WriteAllText(Path.Combine(_servers.Program.Folder, "finish"), "");
        Assert.True(client.WaitForExit(Waiting.Patience));
        Assert.Equal("signal", Read("said"));
    }

    [LinuxFact]
    public void The_guard_replies_once_to_each_question_although_signals_interrupt_it()
    {
        // Bash is /bin/sh on some systems, and then runs in POSIX mode.
        foreach (string[] shell in (string[][])[[CommandGuard.Shell], ["bash", "--posix"]])
        {
            using Process guard = Process.Start(
                new ProcessStartInfo(shell[0], [.. shell[1..], "-c", CommandGuard.Script, "lock-guard", "UNUSED_MARK"])
                {
                    RedirectStandardInput = true,
                    RedirectStandardOutput = true,
                })!;
            guard.StandardInput.WriteLine("signals");
            Assert.Equal("", guard.StandardOutput.ReadLine());

            UntilAsleep(guard);
            LinuxProcess.Send(guard.Id, LinuxProcess.Terminate);
            UntilAsleep(guard);
            guard.StandardInput.WriteLine("signals\nsignals\nleave");

            Assert.Equal(" 15\n\n", guard.StandardOutput.ReadToEnd());
        }

        void UntilAsleep(Process guard) => Waiting.Poll(
            () => Read($"/proc/{guard.Id}/stat").Contains(") S ", StringComparison.Ordinal), "the guard reads");
    }

    [LinuxFact]
    public void The_processes_of_a_holder_that_is_killed_end_without_any_tool_in_PATH()
    {
        using Process client = StartInSession(
            "/bin/sh", "-c",
            "PATH=/usr/bin:/bin; (sleep 99 & echo $! > ids); env -i sleep 99 & echo $! $$ >> ids; wait");
        Waiting.Poll(() => Read("ids").Split().Length == 3, "the command runs");

        client.Kill();

        Waiting.Poll(() => !Read("ids").Split().Any(IsRunning), "its processes are gone");
    }

    [Fact]
    public async Task A_release_wakes_the_next_waiter_long_before_it_would_look_again()
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(_servers.Home.ClientAddress));
        (DistributedLock job, int holders) = (store.Lock("job", TimeSpan.FromHours(1)), 0);

        await Task.WhenAll(Enumerable.Range(0, 20).Select(async _ =>
        {
            await using HeldLock held = await job.AcquireAsync();
            Assert.Equal(1, Interlocked.Increment(ref holders));
            await store.IncrementAsync("turns");
            Interlocked.Decrement(ref holders);
        })).WaitAsync(Waiting.Patience);

        Assert.Equal(["turns"], await store.ListKeysAsync("").ToListAsync());
    }

    [Fact]
    public async Task Waiters_with_clients_of_their_own_are_woken_in_order_from_far_back_in_the_queue()
    {
        ChorusClientOptions options = Waiting.PatientOptions(_servers.Home.ClientAddress);
        KeyValueStore[] stores = [.. Enumerable.Range(0, 9).Select(_ => new KeyValueStore(options))];
        try
        {
            List<Task<HeldLock>> turns = [];
            foreach (KeyValueStore store in stores)
            {
                turns.Add(store.Lock("job", TimeSpan.FromHours(1)).AcquireAsync());
                await Waiting.UntilAsync(
                    async () => await store.ListKeysAsync("").CountAsync() == turns.Count, "it holds or waits");
            }

            foreach (Task<HeldLock> turn in turns)
                await (await turn.WaitAsync(Waiting.Patience)).DisposeAsync();

            Assert.Empty(await stores[0].ListKeysAsync("").ToListAsync());
        }
        finally
        {
            foreach (KeyValueStore store in stores)
                await store.DisposeAsync();
        }
    }

    [Fact]
    public async Task Waiters_for_many_locks_share_watches_and_each_is_woken_by_its_release()
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(_servers.Home.ClientAddress));
        DistributedLock[] locks =
            [.. Enumerable.Range(0, 40).Select(i => store.Lock($"{(char)('a' + (i % 7))}/{i}", TimeSpan.FromHours(1)))];
        HeldLock[] held = await Task.WhenAll(locks.Select(one => one.AcquireAsync()));
        Task<HeldLock>[] waiters = [.. locks.Select(one => one.AcquireAsync())];
        await Waiting.UntilAsync(async () => await store.ListKeysAsync("").CountAsync() == 80, "all wait");

        foreach ((HeldLock holder, Task<HeldLock> waiter) in held.Zip(waiters))
        {
            await holder.DisposeAsync();
            await (await waiter.WaitAsync(Waiting.Patience)).DisposeAsync();
        }

        Assert.Empty(await store.ListKeysAsync("").ToListAsync());
    }

    // A process that nobody has waited for stays listed, without a command line.
    private bool IsRunning(string id) => Read($"/proc/{id}/cmdline").Length > 0;

    private string Read(string name)
    {
        try
        {
            return File.ReadAllText(Path.Combine(_servers.Program.Folder, name)).Trim();
        }
        catch (IOException)
        {
            return "";
        }
    }

    // While Client starts the command, it cannot tell whether a signal for the group came too early for that, and
    // passes it on to be safe. It passes on SIGUSR1 only after the start.
    private void AwaitStart(Process client)
    {
        Waiting.Poll(() => Read("ready") != "", "the command runs");
        Process.Start("/bin/sh", ["-c", $"kill -USR1 {client.Id}"]).WaitForExit();
        Waiting.Poll(() => Read("started") != "", "Client has completed the start");
    }

    private Process StartInSession(params string[] command)
    {
        string[] words =
        [
            Environment.ProcessPath!, Path.Combine(AppContext.BaseDirectory, "Client.dll"), "lock", "job",
            "-servers", _servers.Home.ClientAddress, "-timeout", "30", "--", .. command,
        ];
        return Process.Start(new ProcessStartInfo("setsid", words)
        {
            WorkingDirectory = _servers.Program.Folder,
            Environment = { ["PATH"] = "/nonexistent" },
            RedirectStandardError = true,
        })!;
    }

    private int Lock(params string[] words) =>
        _servers.Program.Run(["lock", "job", "-servers", _servers.Home.ClientAddress, "-timeout", "30", .. words]);
}
