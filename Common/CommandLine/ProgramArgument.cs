using System.CommandLine;

namespace Chorus.Common.Hosting;

/// <summary>A command's last argument: another program, with arguments and flags of its own.</summary>
internal sealed class ProgramArgument(string name) : Argument<string[]>(name)
{
    /// <summary>Flags that other programs hardly have. They are ours also behind the program's name.</summary>
    public required IReadOnlyList<string> RareFlags { get; init; }
}
