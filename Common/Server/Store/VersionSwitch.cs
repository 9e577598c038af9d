using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps the commands of a new version out of the log until it is switched on, because the first one stops older
/// programs. Used by the leader's loop.
/// </summary>
internal sealed class VersionSwitch(ReplicaContext replica, TopicState state)
{
    private readonly byte _foundingVersion = ClusterIds.FoundingVersionOf(replica.Options.ClusterId);
    private readonly bool _isEager = ClusterIds.IsEager(replica.Options.ClusterId);
    private Term _switchedIn;
    private bool _hasToldLosses;

    /// <summary>The version that is switched on.</summary>
    public byte Enabled => state.EnabledVersion;

    /// <summary>Whether a valid command may be appended; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version)
    {
        // Not left to the next round: a topic keeps the defaults of the version that has created it.
        SwitchIfEager();
        if (version <= CommandVersions.AlwaysEnabled)
            return true;
        Code code = Check(KvCommandView.OperationOf(command), version, out string message, out string cure);
        if (code != Code.Ok)
            replica.Responder.FailForVersion(target, code, message, cure);
        return code == Code.Ok;
    }

    /// <summary>Once a round of the loop.</summary>
    /// <returns>Whether it has appended a command.</returns>
    public bool Work()
    {
        if (Enabled >= CommandVersions.Newest || replica.Node.Role != Role.Leader
            || replica.Applier.AppliedTerm != replica.Node.Term)
            return false;
        if (!_hasToldLosses && state.LastId != 0 && CommandVersions.LossesAt(Enabled) is { } losses)
        {
            _hasToldLosses = true;
            replica.Logger.UsesOldCommands(replica.Options.Id, Enabled, losses);
        }
        return SwitchIfEager();
    }

    // A leader that has not applied the log yet may repeat the switch, which changes nothing.
    private bool SwitchIfEager()
    {
        RaftNode node = replica.Node;
        if (!_isEager || Enabled >= _foundingVersion || _foundingVersion > CommandVersions.Newest)
            return false;
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone || _switchedIn == node.Term)
            return false;
        byte[] command = CommandVersions.Enable(_foundingVersion);
        if (replica.Survey.Check(_foundingVersion, out _, out _) != Code.Ok
            || !replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
            return false;
        _switchedIn = node.Term;
        replica.Proposals.Append(RecordKind.Command, replica.Time.NowMicros, command, _foundingVersion);
        return true;
    }

    private Code Check(KvCommand.Types.Operation operation, byte version, out string message, out string cure)
    {
        message = cure = "";
        // Read before the state, which another thread may apply to.
        bool isCurrent = replica.Applier.AppliedTerm == replica.Node.Term;
        if (version <= Enabled)
            return Code.Ok;
        // A member that is down may come back with the older program, and could then never catch up.
        if (operation == KvCommand.Types.Operation.EnableVersion)
            return replica.Survey.Check(version, out message, out cure, needsAllAnswers: true);
        if (version <= _foundingVersion || TopicMutants.VersionsSlipIn)
            return Code.Ok;
        if (!isCurrent)
        {
            message = "the new leader has not applied the log yet";
            cure = Responder.TryLater;
            return Code.Overloaded;
        }
        message = $"this needs command version {version}, which is not switched on in this cluster";
        cure = $"Upgrade all servers and change readers, and then run: Client command-version {version}";
        return Code.Refused;
    }
}
