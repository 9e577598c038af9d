using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Checks that 0.3.0 to 0.6.0 can follow a log for as long as that is promised.</summary>
/// <param name="foundingVersion">The version that the cluster may use without a switch.</param>
/// <param name="seen">Counts the switches.</param>
internal sealed class VersionLedger(byte foundingVersion, Situations seen)
{
    private readonly OldReplica[] _releases =
    [
        new(CommandVersions.Topics, Kind.DeleteConsumer), new(CommandVersions.Kafka, Kind.CreateWithPartitioner),
        new(CommandVersions.Settings, Kind.Wake), new(CommandVersions.Jobs, Kind.Keep),
    ];

    private byte _enabled = CommandVersions.AlwaysEnabled;

    /// <summary>A command is first applied.</summary>
    public void Apply(ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        foreach (OldReplica release in _releases)
            release.Apply(index, timeMicros, applied);
        var command = new StoreCommand(applied.Command);
        if (command.Version <= _enabled)
            return;
        bool isSwitch = command.Operation == KvCommand.Types.Operation.EnableVersion;
        if (!isSwitch && command.Version > foundingVersion)
            throw new Violation("a new version waits for its switch", $"{index} has version {command.Version}");
        if (!isSwitch && foundingVersion >= CommandVersions.SingleSwitch)
            throw new Violation("a new cluster switches before its first use", $"{index} has {command.Version}");
        seen.Note(isSwitch ? Situation.SwitchedByOperator : Situation.SwitchedByFirstUse);
        _enabled = command.Version;
    }
}
