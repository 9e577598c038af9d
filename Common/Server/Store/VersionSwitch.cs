using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps the commands of a new version out of the log until it is switched on, because the first one stops older
/// programs. Used by the leader's loop.
/// </summary>
internal sealed class VersionSwitch(ReplicaContext replica, TopicState state)
{
    private readonly byte _foundingVersion = ClusterIds.FoundingVersionOf(replica.Options.ClusterId);

    /// <summary>The version that is switched on.</summary>
    public byte Enabled => state.EnabledVersion;

    /// <summary>Whether a valid command may be appended; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version)
    {
        if (version <= CommandVersions.AlwaysEnabled)
            return true;
        Code code = Check(KvCommandView.OperationOf(command), version, out string message, out string cure);
        if (code != Code.Ok)
            replica.Responder.Fail(target, code, message, cure);
        return code == Code.Ok;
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
