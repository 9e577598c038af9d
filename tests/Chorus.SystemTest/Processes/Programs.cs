using System.Diagnostics;
using Chorus.Common.Messaging;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

internal sealed record Output(int ExitCode, string Text, string Errors);

/// <summary>Starts programs with the keyring of the run, hands out ports, and kills what is left at the end.</summary>
internal sealed class Programs(Run run) : IDisposable
{
    private readonly List<Process> _started = [];

    // Below the ports of the other checks, which run at the same time.
    private readonly PortBlocks _ports = new(3_000, 9_000);

    /// <summary>The library that moves the clock of a process; null if it is not installed.</summary>
    public static string? FakeTime => Directory.EnumerateDirectories("/usr/lib")
        .Select(folder => Path.Combine(folder, "faketime", "libfaketimeMT.so.1")).FirstOrDefault(File.Exists);

    /// <summary>Added to the wall clock of the processes that start from now on. It needs <see cref="FakeTime"/>.
    /// </summary>
    public TimeSpan ClockAhead { get; set; }

    /// <summary>Instead of that, a file with the offset, by which the clocks of running processes can step.</summary>
    public string? ClockFile { get; set; }

    /// <summary>The hosts of the servers that are created from now on; null: all use the loopback interface.</summary>
    public Network? Network { get; set; }

    public string KeyFolder => Path.Combine(run.Folder, "keys");

    /// <summary>Null where servers cannot encrypt: scripts/system-test then creates no keyring.</summary>
    public Keyring? Keys => KeysOf(Keyring.ClientName);

    public Keyring? KeysOf(string name) => Directory.Exists(KeyFolder) ? Keyring.Open(KeyFolder, name) : null;

    /// <summary>The keyring of a cluster: its own if scripts/system-test has made one. Null without keys.</summary>
    public string? KeyFolderOf(string cluster) =>
        new[] { Path.Combine(run.Folder, $"{cluster}-keys"), KeyFolder }.FirstOrDefault(Directory.Exists);

    public string PathOf(string program) => Path.Combine(run.Root, "bin", program);

    /// <summary>The program of the earlier release, if the run has one.</summary>
    public string OldPathOf(string program) => PathOf(Path.Combine(run.OldPrograms ?? "", program));

    public string NewAddress() => NewAddresses(1);

    /// <summary>An address on the host of a server.</summary>
    public string NewAddress(string server) =>
        Network?.AddressOf(server) is { } host ? $"{host}:{_ports.Take(1)}" : NewAddress();

    /// <summary>The first of some consecutive ports.</summary>
    public string NewAddresses(int count) => $"127.0.0.1:{_ports.Take(count)}";

    public Process Start(string file, IEnumerable<string> arguments, long heapBytes = 0)
    {
        var start = new ProcessStartInfo(file, arguments)
        {
            WorkingDirectory = run.Folder,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        if (Directory.Exists(KeyFolder))
            start.Environment[Keyring.FolderVariable] = KeyFolder;
        // Servers whose callers have tokens get the flag -auth.
        start.Environment["CHORUS_AUTH"] = "false";
        // A worker that is killed leaves its temporary files.
        if (run.HasQueues)
            start.Environment["TMPDIR"] = run.Folder;
        if (heapBytes > 0)
            start.Environment["DOTNET_GCHeapHardLimit"] = $"0x{heapBytes:x}";
        if (ClockAhead != TimeSpan.Zero || ClockFile is not null)
        {
            start.Environment["LD_PRELOAD"] = FakeTime;
            if (ClockFile is null)
            {
                start.Environment["FAKETIME"] = $"{(long)ClockAhead.TotalSeconds:+0;-0}";
            }
            else
            {
                start.Environment["FAKETIME_TIMESTAMP_FILE"] = ClockFile;
                start.Environment["FAKETIME_NO_CACHE"] = "1";
            }
            start.Environment["FAKETIME_DONT_FAKE_MONOTONIC"] = "1";
            // With this workaround of libfaketime, every timed wait ends at once, and all idle threads spin.
            start.Environment["FAKETIME_FORCE_MONOTONIC_FIX"] = "0";
        }
        lock (_started)
        {
            run.Stop.ThrowIfCancellationRequested();
            Process process = Process.Start(start)!;
            process.StandardInput.Close();
            _started.Add(process);
            return process;
        }
    }

    /// <summary>Starts a process that keeps a new network namespace until the run ends.</summary>
    public async Task<Process> HoldNamespaceAsync()
    {
        Process holder = Start("unshare", ["-n", "sh", "-c", "ip link set lo up && echo && exec sleep 1d"]);
        Run.Expect(
            await holder.StandardOutput.ReadLineAsync() is not null, "this test needs network namespaces and iproute2",
            Run.Failed);
        return holder;
    }

    public async Task<Output> TryAsync(string program, params string[] arguments)
    {
        Process process = Start(PathOf(program), arguments);
        Task<string> text = process.StandardOutput.ReadToEndAsync(), errors = process.StandardError.ReadToEndAsync();
        try
        {
            await process.WaitForExitAsync(run.Stop).WaitAsync(2 * Run.Deadline);
        }
        catch (TimeoutException)
        {
            throw new ViolationException($"{program} {string.Join(' ', arguments)} does not end", Run.Failed);
        }
        return new Output(process.ExitCode, await text, await errors);
    }

    /// <summary>Runs a program that must succeed at the first attempt.</summary>
    public async Task<string> RunAsync(string program, params string[] arguments)
    {
        Output output = await TryAsync(program, arguments);
        Run.Expect(output.ExitCode == 0, $"{program} {string.Join(' ', arguments)}: {Failure(output)}");
        return output.Text;
    }

    /// <summary>Repeats a program until it succeeds, as an operator does while a cluster elects a leader.</summary>
    public async Task<Output> RepeatAsync(string program, params string[] arguments)
    {
        Output output = null!;
        await run.UntilClearAsync($"{program} {string.Join(' ', arguments)} succeeds", async () =>
            (output = await TryAsync(program, arguments)).ExitCode == 0 ? null : Failure(output));
        return output;
    }

    /// <summary>Runs a program of the system, which must succeed, and returns its output.</summary>
    public async Task<string> ToolAsync(string tool, params string[] arguments)
    {
        Process process = Start(tool, arguments);
        Task<string> text = process.StandardOutput.ReadToEndAsync();
        string errors = await process.StandardError.ReadToEndAsync();
        await process.WaitForExitAsync();
        Run.Expect(process.ExitCode == 0, $"{tool} failed: {errors}");
        return await text;
    }

    public void Dispose()
    {
        lock (_started)
        {
            foreach (Process process in _started)
                process.Kill();
            foreach (Process process in _started)
                process.WaitForExit(Run.Deadline);
        }
        _ports.Dispose();
    }

    private static string Failure(Output output) => $"exit code {output.ExitCode}\n{output.Errors}{output.Text}";
}
