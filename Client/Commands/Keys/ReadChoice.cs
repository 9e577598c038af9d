using System.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>How reads are answered, and by whom.</summary>
/// <param name="Mode">How; by default as the servers were told.</param>
/// <param name="From">Client address of the one server that answers; null: the leader.</param>
internal readonly record struct ReadChoice(ReadMode Mode, string? From)
{
    /// <summary>What two settings say.</summary>
    public static ReadChoice Of(string? mode, string modePlace, string? from, string fromPlace)
    {
        ReadMode parsed = ReadModes.ParseForClient(mode, modePlace);
        if (string.IsNullOrEmpty(from))
            return new ReadChoice(parsed, null);
        if (!HostEndpoint.TryParse(from, out HostEndpoint endpoint, out string error))
            throw ChorusException.Usage($"{fromPlace}: {error}");
        return new ReadChoice(parsed, endpoint.ToString());
    }
}

/// <summary>The flags by which a command is told how reads are answered, and by whom.</summary>
internal sealed class ReadFlags
{
    private readonly FlagOption<ReadMode> _mode = Flag.Value(
        "reads", "index|lease|log|stale", "read mode (default: that of the server)",
        text => ReadModes.ParseForClient(text, "-reads"), ReadMode.Server, null)
        .WithVariableIf(text => !Flag.IsNumber(text));
    private readonly FlagOption<HostEndpoint?> _from = Flag.Endpoint(
        "from", "server that answers, leader or not (default: the leader)")
        .WithVariableIf(text => !Flag.IsNumber(text));

    public IEnumerable<Option> All => [_mode, _from];

    /// <summary>What the flags say; of a command that has none, what holds by default.</summary>
    public ReadChoice ChoiceOf(ParseResult parsed) => new(parsed.GetValue(_mode), parsed.GetValue(_from)?.ToString());
}
