using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>The flags that name a moment of the past.</summary>
internal static class PastFlags
{
    /// <summary>What the help of the first such flag of a command says about its value.</summary>
    public const string Forms = "WHEN is an index, a time such as 2030-01-31T12:00:00Z, or 10m for ten minutes ago";

    /// <summary>It has no variable, which would make a script read the past without saying so.</summary>
    public static FlagOption<Moment?> When(string name, string help) => Flag.Value<Moment?>(
        name, "WHEN", help,
        text => Moment.Parse(text, DateTimeOffset.UtcNow) ?? throw ChorusException.Usage(
            $"-{name}: '{text}' is not an index or a time", $"Write an integer of 1 or more, {TimeText.Forms}"),
        null, null).WithoutVariable();
}
