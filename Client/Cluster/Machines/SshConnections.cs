using System.Collections.Concurrent;
using System.Security.Cryptography;

namespace Chorus.Client.Cluster;

/// <summary>
/// Logs in once to each machine. A command makes many calls, and firewalls limit the rate of connections to ssh.
/// </summary>
internal sealed class SshConnections
{
    // After this idle time, a connection that a killed command has left ends by itself.
    private const int PersistSeconds = 600;

    // The path of a socket has at most 103 bytes on macOS, and ssh adds 17 while it creates one.
    private const int FolderLengthMax = 84;

    private static readonly TimeSpan LocalTimeout = TimeSpan.FromSeconds(30);

    private readonly ConcurrentDictionary<string, Connection> _connections = [];

    /// <summary>Makes a call to a machine. Until the first call has logged in and returned, the others wait.</summary>
    /// <param name="rsh">The program that reaches the machine, and its options.</param>
    /// <param name="host">The machine.</param>
    /// <param name="call">Runs the program that it is given.</param>
    /// <param name="stop">Cancels it.</param>
    public async Task<ProgramResult> CallAsync(
        string[] rsh, string host, Func<ExternalProgram, Task<ProgramResult>> call, CancellationToken stop)
    {
        var created = new Connection(rsh, host);
        Connection connection = _connections.GetOrAdd(ShellWords.Join([.. rsh, host]), created);
        if (connection != created)
        {
            await connection.FirstCall.Task.WaitAsync(stop).ConfigureAwait(false);
            return await call(connection.Program()).ConfigureAwait(false);
        }
        try
        {
            await connection.ShareAsync(stop).ConfigureAwait(false);
            return await call(connection.Program()).ConfigureAwait(false);
        }
        finally
        {
            connection.FirstCall.SetResult();
        }
    }

    public Task CloseAsync() => Task.WhenAll(_connections.Values.Select(connection => connection.CloseAsync()));

    private sealed class Connection(string[] rsh, string host)
    {
        private readonly List<string> _options = [];
        private string? _folder;

        public TaskCompletionSource FirstCall { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        private string Socket => $"{_folder}/s";

        // The first value of an option counts, so those of -rsh take precedence.
        public ExternalProgram Program(params string[] more) => new([.. rsh, .. _options, .. more, host]);

        public async Task ShareAsync(CancellationToken stop)
        {
            if (Path.GetFileName(rsh[0]) != "ssh")
                return;
            ProgramResult result = await Program("-G").RunAsync([], default, LocalTimeout, stop).ConfigureAwait(false);
            string[] settings = result.Output.Split('\n');
            // Otherwise every call would wait on a connection whose machine has gone. With BatchMode, Debian's
            // default is 300 seconds instead of none.
            if (settings.Contains("serveraliveinterval 0")
                || (settings.Contains("serveraliveinterval 300") && settings.Contains("batchmode yes")))
                _options.Add("-oServerAliveInterval=10");
            bool isShared = settings.Any(line => line.StartsWith("controlpath ", StringComparison.Ordinal));
            if (!result.IsOk || isShared)
                return;
            _folder = TryCreateFolder(Path.GetTempPath())
                ?? TryCreateFolder(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile));
            if (_folder is null)
                return;
            _options.AddRange("-oControlMaster=auto", $"-oControlPersist={PersistSeconds}", $"-oControlPath={Socket}");
        }

        public async Task CloseAsync()
        {
            if (!Directory.Exists(_folder))
                return;
            if (File.Exists(Socket))
                await Program("-O", "exit").RunAsync([], default, LocalTimeout, default).ConfigureAwait(false);
            Directory.Delete(_folder, recursive: true);
        }

        private static string? TryCreateFolder(string parent)
        {
            const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
            string path = Path.Combine(parent, $"chorus-ssh-{RandomNumberGenerator.GetHexString(16, lowercase: true)}");
            // ssh gives a meaning to spaces, % and other characters of the path.
            bool isPlain = path.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '/' or '.' or '-' or '_');
            if (OperatingSystem.IsWindows() || !isPlain || path.Length > FolderLengthMax || !Directory.Exists(parent))
                return null;
            try
            {
                return Directory.CreateDirectory(path, Private).FullName;
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                return null;
            }
        }
    }
}
