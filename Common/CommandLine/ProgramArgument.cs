using System.CommandLine;

namespace Chorus.Common.Hosting;

/// <summary>A command's last argument: another program, with arguments and flags of its own.</summary>
internal sealed class ProgramArgument(string name) : Argument<string[]>(name);
