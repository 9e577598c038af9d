using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;

namespace Chorus.Simulation.Topics;

/// <summary>Checks that no command precedes the switch to its version, and that only keys meet the old rules.</summary>
/// <param name="seen">Counts the switches.</param>
internal sealed class VersionLedger(Situations seen)
{
    private byte _enabled;

    /// <summary>A command is first applied.</summary>
    public void Apply(ulong index, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (command.Version <= Math.Max(_enabled, CommandVersions.Edits))
            return;
        if (command.Operation != KvCommand.Types.Operation.EnableVersion || command.Version < CommandVersions.Automatic)
            throw new Violation("a command waits for its switch", $"{index} has {command.Version} at {_enabled}");
        seen.NoteIf(_enabled > 0, Situation.SwitchedByOperator);
        _enabled = command.Version;
    }
}
