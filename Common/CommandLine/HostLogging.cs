using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;
using Serilog;
using Serilog.Core;
using Serilog.Events;
using Serilog.Extensions.Logging;
using Serilog.Formatting;

namespace Chorus.Common.Hosting;

/// <summary>
/// Where the lines of a process go: short ones to standard error, and everything to files that roll daily and
/// at a size. A slow terminal or disk loses lines; it never holds up the process.
/// </summary>
internal sealed class HostLogging : IDisposable
{
    private const long FileBytesMax = 8 << 20;
    private const int FilesMax = 10;
    private const string ConsoleTime = "HH:mm:ss.fff";
    private const string FileTime = "yyyy-MM-ddTHH:mm:ss.ffffffzzz";

    private readonly string? _folder;
    private readonly Action? _reopen;

    private HostLogging(ILoggerFactory factory, string? folder, Action? reopen)
    {
        Factory = factory;
        _folder = folder;
        _reopen = reopen;
    }

    /// <summary>Makes the loggers.</summary>
    public ILoggerFactory Factory { get; }

    /// <summary>Opens the log, as text.</summary>
    /// <param name="node">Name of the node, in every line.</param>
    /// <param name="folder">Folder of the files, made where it is missing; null: no files.</param>
    /// <param name="verbose">Whether details are wanted.</param>
    /// <param name="quiet">Whether standard error gets warnings and errors only.</param>
    public static HostLogging Open(string node, string? folder, bool verbose, bool quiet) =>
        Open(node, folder, verbose, quiet, LogForm.Text);

    /// <summary>Opens the log.</summary>
    /// <param name="node">Name of the node, in every line.</param>
    /// <param name="folder">Folder of the files, made where it is missing; null: no files.</param>
    /// <param name="verbose">Whether details are wanted.</param>
    /// <param name="quiet">Whether standard error gets warnings and errors only.</param>
    /// <param name="form">For people or for programs.</param>
    public static HostLogging Open(string node, string? folder, bool verbose, bool quiet, LogForm form)
    {
        LogEventLevel level = verbose ? LogEventLevel.Debug : LogEventLevel.Information;
        LogEventLevel consoleLevel = quiet ? LogEventLevel.Warning : level;
        bool isJson = form == LogForm.Json;
        ITextFormatter FormatterOf(string time) => isJson ? new JsonLine() : new TextLogLine(node, time);
        ITextFormatter console = FormatterOf(ConsoleTime);
        if (JournalLine.IsWanted)
            console = new JournalLine(console);
        LoggerConfiguration configuration = new LoggerConfiguration()
            .MinimumLevel.Is(level)
            .Enrich.WithProperty("Node", node)
            .WriteTo.Async(sinks => sinks.Console(
                console, consoleLevel, standardErrorFromLevel: LogEventLevel.Verbose));
        if (!isJson)
            configuration.Enrich.With<EnumWords>();
        Action? reopen = null;
        if (folder is not null)
        {
            var file = new LogFile(() => new LoggerConfiguration().MinimumLevel.Is(level).WriteTo.File(
                FormatterOf(FileTime),
                Path.Combine(folder, $"{node}-{(isJson ? ".json" : ".txt")}"),
                rollingInterval: RollingInterval.Day,
                rollOnFileSizeLimit: true,
                fileSizeLimitBytes: FileBytesMax,
                retainedFileCountLimit: FilesMax).CreateLogger());
            configuration.WriteTo.Async(sinks => sinks.Sink(file));
            reopen = file.Reopen;
        }
        Logger logger = configuration.CreateLogger();
        return new HostLogging(new SerilogLoggerFactory(logger, dispose: true), folder, reopen);
    }

    /// <summary>
    /// Says what starts, and runs it; an exception that nobody foresaw is logged whole before it is reported.
    /// </summary>
    public int Guard(Func<int> run)
    {
        try
        {
            Factory.CreateLogger("host").Starting(ProgramVersion.Text, ZeroMq.Description);
            return run();
        }
        catch (Exception error) when (CommandErrors.Explain(error) is { Code: CommandErrors.UnexpectedCode } known)
        {
            Factory.CreateLogger("host").UnexpectedFailure(error);
            if (_folder is null)
                throw;
            string cure = $"The log in {_folder} has the details; please report them";
            throw ChorusException.Failed("internal_logged", known.Message, cure, error);
        }
    }

    /// <summary>Opens the file again before the next line, in case it was moved. Any thread.</summary>
    internal void ReopenFile() => _reopen?.Invoke();

    /// <summary>Writes out what is waiting.</summary>
    public void Dispose() => Factory.Dispose();
}

/// <summary>How a process writes its log.</summary>
internal enum LogForm
{
    /// <summary>For people.</summary>
    Text = 0,

    /// <summary>For programs: an object a line.</summary>
    Json = 1,
}
