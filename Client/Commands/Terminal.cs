using Chorus.Client.Prompt;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary>Where commands read and write, and what they know of their context.</summary>
internal sealed record Terminal
{
    private const int PipeCheckMs = 250;

    /// <summary>Standard output, for bytes that are no text.</summary>
    public required Stream OutBytes { get; init; }

    /// <summary>Standard output, for text. Flushed by who writes.</summary>
    public required TextWriter Out { get; init; }

    /// <summary>Standard output as a pipe that reports when it is closed; null if it is something else.</summary>
    public Func<OutputPipe?> OpenPipe { get; init; } = () => null;

    public required TextWriter Error { get; init; }

    /// <summary>Standard input, line by line, as <see cref="Common.Protocol.ByteText"/>.</summary>
    public required TextReader In { get; init; }

    /// <summary>Standard input, for bytes; for who does not read lines.</summary>
    public Stream InBytes { get; init; } = Stream.Null;

    /// <summary>Whether somebody types.</summary>
    public bool IsInputTerminal { get; init; }

    /// <summary>Whether a pipe or file on standard input has unread bytes.</summary>
    public Func<bool> IsInputWaiting { get; init; } = () => false;

    /// <summary>Whether standard output can be redrawn in place.</summary>
    public bool IsOutputTerminal { get; init; }

    /// <summary>Whether progress can be redrawn in place.</summary>
    public bool IsErrorTerminal { get; init; }

    /// <summary>Single keys; null where lines cannot be edited.</summary>
    public Keyboard? Keyboard { get; init; }

    /// <summary>Columns of the terminal.</summary>
    public int Width { get; init; } = int.MaxValue;

    /// <summary>Looks up an environment variable.</summary>
    public Func<string, string?> Variable { get; init; } = _ => null;

    /// <summary>Folder that relative paths start from.</summary>
    public string Folder { get; init; } = Environment.CurrentDirectory;

    /// <summary>What to type here to run a program. In a checkout or an archive, it is not on the PATH.</summary>
    public string CommandFor(string program) =>
        File.Exists(Path.Combine(Folder, "bin", program)) ? $"bin/{program}" : program;

    /// <summary>The full path of a file that the user named.</summary>
    /// <exception cref="ChorusException">It is a folder, which .NET would report as denied access.</exception>
    public string PathOfFile(string name) => Path.Combine(Folder, name) is var path && !Directory.Exists(path)
        ? path
        : throw ChorusException.Failed("no_file", $"{name} is a folder", "Name a file");

    /// <summary>Reads a line. Reading a console cannot be cancelled: on Ctrl-C the read is left behind.</summary>
    public Task<string?> ReadLineAsync(CancellationToken stop) =>
        Task.Run(In.ReadLine, CancellationToken.None).WaitAsync(stop);

    /// <summary>Prints lines, through the result of <see cref="OpenPipe"/> if there is one.</summary>
    /// <returns>False if the reader has closed that pipe.</returns>
    public bool TryPrint(LineBuffer lines, OutputPipe? pipe)
    {
        if (pipe is not null)
            return pipe.TryWrite(lines.Written);
        lines.MoveTo(OutBytes);
        return true;
    }

    /// <summary>Runs a command that prints without end, and stops it once the reader has closed the pipe.</summary>
    public async Task<int> WhileReadAsync(Func<CancellationToken, Task<int>> run, CancellationToken stop)
    {
        OutputPipe? pipe = OpenPipe();
        using var end = CancellationTokenSource.CreateLinkedTokenSource(stop);
        await using var timer = new Timer(
            _ =>
            {
                if (pipe is { IsClosed: true })
                    end.Cancel();
            },
            null, PipeCheckMs, PipeCheckMs);
        return await run(end.Token).ConfigureAwait(false);
    }

    /// <summary>The console of this process.</summary>
    public static Terminal OfProcess()
    {
        StandardStreams.Prepare();
        Stream output = StandardStreams.OpenOutput();
        Stream input = StandardStreams.OpenInput();
        return new Terminal
        {
            OutBytes = output,
            Out = new StreamWriter(output) { NewLine = "\n" },
            OpenPipe = OutputPipe.OfProcess,
            Error = Console.Error,
            // Not Console.In, which changes the mode of the terminal even for commands that read nothing.
            In = new ByteLineReader(input),
            InBytes = input,
            IsInputTerminal = !Console.IsInputRedirected,
            IsInputWaiting = () => Console.IsInputRedirected && StandardStreams.IsInputWaiting(),
            IsOutputTerminal = !Console.IsOutputRedirected,
            IsErrorTerminal = !Console.IsErrorRedirected,
            Width = Console.IsErrorRedirected ? int.MaxValue : Console.WindowWidth,
            Keyboard = Keyboard.OfProcess(),
            Variable = Environment.GetEnvironmentVariable,
        };
    }
}
