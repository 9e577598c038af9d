using System.ComponentModel;
using System.Runtime.InteropServices;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

[assembly: DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]

namespace Chorus.Client.Locks;

/// <summary>
/// Starts a program as execvp(3) does. <see cref="System.Diagnostics.Process"/> would look for it beside this program
/// and in the working directory, replace bytes that are not UTF-8, and leave SIGPIPE ignored.
/// </summary>
internal static class LinuxProcess
{
    public const int Kill = 9;
    public const int Terminate = 15;
    public const int Stop = 19;

    /// <summary>Put before a command, lets the shell look it up and become it.</summary>
    public static readonly string[] ThroughShell = [CommandGuard.Shell, "-c", "exec \"$0\" \"$@\""];

    private const int BrokenPipe = 13;
    private const int ChildEnded = 17;
    private const int NotAnExecutable = 8;
    private const int DoNotBlock = 1;
    private const short SetSignalDefaults = 4;
    private const nint Ignored = 1;

    // More than any C library needs for one of its opaque structures.
    private const int StructureWords = 128;

    // As the first process of a container, this one inherits all orphans.
    public static bool IsInit => Environment.ProcessId == 1;

    /// <summary>Starts a program.</summary>
    /// <param name="words">Its name and arguments.</param>
    /// <param name="folder">Its working directory.</param>
    /// <param name="variables">Added to the environment.</param>
    /// <param name="input">A file for its standard input; null: that of this process.</param>
    /// <param name="errors">A descriptor for its standard error; null: that of this process.</param>
    /// <returns>The id of the process.</returns>
    /// <exception cref="Win32Exception">It cannot be started.</exception>
    public static int Start(
        string[] words, string folder, IReadOnlyDictionary<string, string> variables, string? input = null,
        int? errors = null)
    {
        KeepExitCodes();
        string[] inherited = ByteText.Decode(File.ReadAllBytes("/proc/self/environ"))
            .Split('\0', StringSplitOptions.RemoveEmptyEntries);
        string[] environment =
        [
            .. inherited.Where(entry => !variables.ContainsKey(entry.Split('=')[0])),
            .. variables.Select(variable => $"{variable.Key}={variable.Value}"),
        ];
        return NativeRuntime.WithInheritedLimits(() =>
        {
            int error = Spawn(words, folder, environment, input, errors, out int id);
            // A script without #!.
            if (error == NotAnExecutable)
                error = Spawn([.. ThroughShell, .. words], folder, environment, input, errors, out id);
            return error == 0 ? id : throw new Win32Exception(error);
        });
    }

    /// <summary>Blocks until a child has ended.</summary>
    /// <param name="id">The child.</param>
    /// <param name="isOnlyChild">Whether any other child is an orphan, which the first process must reap.</param>
    /// <returns>Its exit code, or 128 plus the signal that ended it.</returns>
    public static int Wait(int id, bool isOnlyChild = true)
    {
        int status = 0;
        int ended;
        do
        {
            ended = LibC.Uninterrupted(() => WaitFor(IsInit && isOnlyChild ? -1 : id, out status, 0));
            if (ended < 0)
                throw new Win32Exception(Marshal.GetLastPInvokeError());
        }
        while (ended != id);
        int signal = status & 0x7f;
        return signal == 0 ? (status >> 8) & 0xff : 128 + signal;
    }

    /// <summary>Removes a child that has ended.</summary>
    public static void Reap(int id) => _ = WaitFor(id, out _, DoNotBlock);

    /// <summary>Sends a signal, unless the process has ended or is another user's.</summary>
    public static void Send(int id, int signal) => _ = SendSignal(id, signal);

    // The kernel discards them if SIGCHLD is ignored, and the runtime does in the first process of a container.
    private static void KeepExitCodes()
    {
        nint[] action = new nint[StructureWords];
        _ = SignalAction(ChildEnded, null, action);
        if (IsInit || action[0] == Ignored)
            _ = SignalAction(ChildEnded, new nint[StructureWords], null);
    }

    private static int Spawn(
        string[] words, string folder, string[] environment, string? input, int? errors, out int id)
    {
        nint[] arguments = [.. words.Select(Allocate), 0];
        nint[] variables = [.. environment.Select(Allocate), 0];
        nint[] actions = new nint[StructureWords];
        nint[] attributes = new nint[StructureWords];
        nint[] signals = new nint[StructureWords];
        signals[0] = 1 << (BrokenPipe - 1);
        _ = InitActions(actions);
        _ = InitAttributes(attributes);
        _ = SetDefaultSignals(attributes, signals);
        _ = SetFlags(attributes, SetSignalDefaults);
        if (errors is { } source)
            _ = AddDuplicate(actions, source, descriptor: 2);
        if (input is not null)
            _ = AddOpen(actions, descriptor: 0, Terminated(input), flags: 0, mode: 0);
        if (folder != Environment.CurrentDirectory)
            _ = AddChangeOfDirectory(actions, Terminated(folder));
        int error = Spawn(out id, arguments[0], actions, attributes, arguments, variables);
        _ = DestroyActions(actions);
        foreach (nint text in arguments.Concat(variables))
            Marshal.FreeHGlobal(text);
        return error;
    }

    private static byte[] Terminated(string text) => ByteText.TryEncode(text + '\0', out byte[]? bytes)
        ? bytes
        : throw ChorusException.Usage($"'{ByteText.Show(text)}' is not valid UTF-8", "Write it in UTF-8");

    private static nint Allocate(string text)
    {
        byte[] bytes = Terminated(text);
        nint address = Marshal.AllocHGlobal(bytes.Length);
        Marshal.Copy(bytes, 0, address, bytes.Length);
        return address;
    }

    [DllImport("libc", EntryPoint = "posix_spawnp")]
    private static extern int Spawn(
        out int id, nint program, nint[] actions, nint[] attributes, nint[] arguments, nint[] environment);

    [DllImport("libc", EntryPoint = "posix_spawn_file_actions_init")]
    private static extern int InitActions([In, Out] nint[] actions);

    [DllImport("libc", EntryPoint = "posix_spawn_file_actions_addchdir_np")]
    private static extern int AddChangeOfDirectory([In, Out] nint[] actions, byte[] path);

    [DllImport("libc", EntryPoint = "posix_spawn_file_actions_addopen")]
    private static extern int AddOpen([In, Out] nint[] actions, int descriptor, byte[] path, int flags, uint mode);

    [DllImport("libc", EntryPoint = "posix_spawn_file_actions_adddup2")]
    private static extern int AddDuplicate([In, Out] nint[] actions, int source, int descriptor);

    [DllImport("libc", EntryPoint = "posix_spawn_file_actions_destroy")]
    private static extern int DestroyActions([In, Out] nint[] actions);

    [DllImport("libc", EntryPoint = "posix_spawnattr_init")]
    private static extern int InitAttributes([In, Out] nint[] attributes);

    [DllImport("libc", EntryPoint = "posix_spawnattr_setsigdefault")]
    private static extern int SetDefaultSignals([In, Out] nint[] attributes, nint[] signals);

    [DllImport("libc", EntryPoint = "posix_spawnattr_setflags")]
    private static extern int SetFlags([In, Out] nint[] attributes, short flags);

    [DllImport("libc", EntryPoint = "sigaction")]
    private static extern int SignalAction(int signal, nint[]? action, [Out] nint[]? previous);

    [DllImport("libc", EntryPoint = "waitpid", SetLastError = true)]
    private static extern int WaitFor(int id, out int status, int options);

    [DllImport("libc", EntryPoint = "kill")]
    private static extern int SendSignal(int id, int signal);
}
