using System.CommandLine;
using System.Text;
using Chorus.Client.Commands;
using Chorus.Client.Prompt;
using Chorus.Common.Hosting;

namespace Chorus.Tests.ClientProgram;

/// <summary>Runs the program against a cluster in memory, in a folder of its own.</summary>
internal sealed class ProgramRun : IDisposable
{
    private readonly Dictionary<string, string> _variables = [];
    private volatile Func<string> _errorSoFar = () => "";

    public FakeCluster Cluster { get; init; } = new() { Asynchronous = true };

    /// <summary>How it reaches another cluster than the one in memory.</summary>
    public ConnectCluster? Connect { get; init; }

    public string Folder { get; } = Directory.CreateTempSubdirectory("chorus-client-").FullName;

    /// <summary>Stands for the ports of the members.</summary>
    public PortProbe Reach { get; set; } = new();

    /// <summary>Stands for somebody who types.</summary>
    public Keyboard? Keyboard { get; set; }

    /// <summary>Whether standard output stands for a terminal, and not for a file.</summary>
    public bool IsOutputTerminal { get; set; }

    /// <summary>Whether commands that the line does not need are built, too.</summary>
    public bool BuildsAllCommands { get; init; }

    /// <summary>Standard output of the last run.</summary>
    public string Out { get; private set; } = "";

    /// <summary>The same as bytes.</summary>
    public byte[] OutBytes { get; private set; } = [];

    /// <summary>Standard error of the last run.</summary>
    public string Error { get; private set; } = "";

    /// <summary>The same while it runs. Any thread.</summary>
    public string ErrorSoFar => _errorSoFar();

    public void Set(string variable, string value) => _variables[variable] = value;

    public void WriteConfiguration(string text) =>
        File.WriteAllText(Path.Combine(Folder, CommandContext.DefaultFile), text);

    /// <summary>Runs one command line. Returns the exit code.</summary>
    public int Run(params string[] args) => RunWithInput("", args);

    public int RunWithInput(string input, params string[] args)
    {
        using MemoryStream output = new();
        using StreamWriter writer = new(output, new UTF8Encoding(false));
        StringWriter errorText = new();
        TextWriter error = TextWriter.Synchronized(errorText);
        _errorSoFar = () =>
        {
            lock (error)
                return errorText.ToString();
        };
        Terminal terminal = new()
        {
            OutBytes = output,
            Out = writer,
            Error = error,
            In = new StringReader(input),
            InBytes = new MemoryStream(Encoding.UTF8.GetBytes(input)),
            Variable = name => _variables.GetValueOrDefault(name),
            Keyboard = Keyboard,
            IsInputTerminal = Keyboard is not null,
            IsOutputTerminal = IsOutputTerminal,
            IsInputWaiting = () => input.Length > 0,
            Folder = Folder,
        };
        CommandContext context = new(terminal, Connect ?? Cluster.Connect) { Reach = Reach };
        RootCommand root = BuildsAllCommands
            ? Chorus.Client.ClientProgram.Create(context)
            : Chorus.Client.ClientProgram.CreateFor(context, args);
        Flag.SetVariables(root, terminal.Variable);
        int exitCode = CommandHost.Run(root, args, writer, error, CommandHost.WantsJson);
        writer.Flush();
        OutBytes = output.ToArray();
        Out = Encoding.UTF8.GetString(OutBytes);
        Error = ErrorSoFar;
        return exitCode;
    }

    public void Dispose() => Directory.Delete(Folder, recursive: true);
}
