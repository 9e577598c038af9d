using System.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Logger.Tools;

namespace Chorus.Logger;

/// <summary>The commands of the program.</summary>
internal static class LoggerProgram
{
    /// <summary>Builds them.</summary>
    /// <param name="context">Where the tools write.</param>
    /// <param name="run">Runs a logger until it is stopped; returns the exit code.</param>
    public static RootCommand Create(ToolContext context, Func<LoggerOptions, CancellationToken, int> run)
    {
        var root = new RootCommand(
            "Logger: records what clusters commit, and inspects the logs of loggers and replicas.").WithExamples(
            new("Logger -id log0 -raft :12003 -join :13000", "observe a cluster"),
            new("Logger -id log0,log1 -raft :12003,:12004 -join :13000,:13001", "observe two clusters"),
            new(
                "Logger -id log0,log1 -raft :12003,:12004 -join :13000,:13001 -keyring shop,payroll",
                "the same, with a keyring for each"),
            new("Logger -id log0 -raft :12003 -join :13000 -bucket s3://acme/chorus", "also upload to a bucket"),
            new("Logger verify data/log0", "check that a log is intact"),
            new("Logger stat data/log0", "show its statistics"),
            new("Logger dump data/log0 -from 1000", "print its records"),
            new("Logger diff data/log0 data/node0", "compare two logs of one cluster"));
        root.Subcommands.Add(new DumpCommand(context).Create());
        root.Subcommands.Add(new VerifyCommand(context).Create());
        root.Subcommands.Add(new StatCommand(context).Create());
        root.Subcommands.Add(new DiffCommand(context).Create());
        root.Subcommands.Add(new RetireCommand(context).Create());
        LoggerCommand.AddTo(root, run);
        CommandHelp.SetFlagGroups(root, ServerHelp.OfLogger);
        return root;
    }
}
