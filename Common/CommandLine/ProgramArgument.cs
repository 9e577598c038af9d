using System.CommandLine;

namespace Chorus.Common.Hosting;

/// <summary>A command's last argument: another program, with arguments and flags of its own.</summary>
internal sealed class ProgramArgument(string name) : Argument<string[]>(name)
{
    /// <summary>
    /// Flags that still count as ours behind the program's name, as in 0.4.0, because other programs hardly have them.
    /// </summary>
    public required IReadOnlyList<string> TrailingFlags { get; init; }
}
