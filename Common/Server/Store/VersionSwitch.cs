using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Member = Chorus.Raft.Member;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Store;

/// <summary>
/// Brings a cluster to the command version that it may use without an operator, and keeps the commands of a newer one
/// out of the log, because the first one stops older programs. Used by the leader's loop.
/// </summary>
/// <remarks>
/// An upgraded cluster switches to <see cref="CommandVersions.Automatic"/> at once. A new one writes its switch to the
/// newest version just before its first command, and not at its start: a switch cannot be undone, and the cluster may
/// be meant as a shard of a store that can still go back. That store names its own version in the first command.
/// </remarks>
internal sealed class VersionSwitch(ReplicaContext replica, TopicState state)
{
    private byte _version = ClusterIds.FoundingVersionOf(replica.Options.ClusterId);
    private (Term Term, LogIndex Index) _appended;
    private bool _hasGotCommand;
    private bool _hasLoggedWait;

    /// <summary>The version by which the next command will be applied, or the older one of an upgraded cluster.
    /// </summary>
    public byte Enabled => IsBehind && IsNew && !IsHeldUp ? _version : state.EnabledVersion;

    /// <summary>Whether all writes wait for a moment, until the log is applied up to the switch.</summary>
    public bool HoldsWrites => IsBehind && (!IsCurrent || IsSwitching);

    private bool IsBehind => state.EnabledVersion < CommandVersions.Automatic;

    private bool IsNewest => state.EnabledVersion >= CommandVersions.Newest;

    private bool IsNew => _version > CommandVersions.Automatic;

    private bool IsHeldUp => replica.Survey.Check(_version, out _, out _) == Code.Refused;

    private bool IsCurrent => replica.Applier.AppliedTerm == replica.Node.Term;

    private bool IsSwitching => _appended.Term == replica.Node.Term && replica.Applier.AppliedIndex < _appended.Index;

    /// <summary>
    /// Appends the switch that a write needs. If a replica holds that up, it refuses all but the writes of keys.
    /// </summary>
    /// <remarks>The write is not validated yet, because what is valid depends on the version.</remarks>
    /// <returns>False if the write is refused.</returns>
    public bool TrySwitchFor(in ReplyTarget target, ReadOnlySpan<byte> bytes)
    {
        if (!IsNewest && KvCommandView.OperationOf(bytes) == Operation.EnableVersion)
            replica.Survey.AskAgain(new StoreCommand(bytes).View.Delta);
        if (!IsBehind || HoldsWrites)
            return true;
        var command = new StoreCommand(bytes);
        if (command is { Operation: Operation.EnableVersion, View.Delta: >= CommandVersions.Automatic })
            return true;
        _hasGotCommand = true;
        if (TrySwitch() || (command.Part is StorePart.Keys or StorePart.None && !command.IsTransaction))
            return true;
        // A full disk has a better explanation, which this gives.
        if (!replica.Proposals.HasRoom(target, RecordHeader.SizeBytes + bytes.Length))
            return false;
        if (replica.Survey.Check(_version, out string cause, out string cure) == Code.Ok)
            (cause, cure) = ("the leader cannot write at the moment", Responder.TryLater);
        return Refuse(
            target, Code.Overloaded, $"the cluster must first switch to command version {_version}: {cause}",
            cure);
    }

    /// <summary>Whether a valid command may be appended; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version)
    {
        // Read before the state, which another thread may apply to.
        bool isCurrent = IsCurrent;
        if (version <= state.EnabledVersion)
            return true;
        if (KvCommandView.OperationOf(command) == Operation.EnableVersion)
            return (IsBehind && version <= _version) || AdmitsSwitch(target, version);
        if (!isCurrent)
            return Refuse(target, Code.Overloaded, "the new leader has not applied the log yet", Responder.TryLater);
        return Refuse(
            target, Code.Refused, $"this needs command version {version}, which is not switched on in this cluster",
            $"Upgrade all servers, Loggers and backup jobs, and then run: Client command-version {version} -yes");
    }

    /// <summary>Once a round of the loop.</summary>
    /// <returns>Whether it has appended a command.</returns>
    public bool Work() => IsBehind && !HoldsWrites && (_hasGotCommand || !IsNew) && TrySwitch();

    // Neither a Logger nor a replica that is down holds this switch up, since it ends no promised way back.
    private bool TrySwitch()
    {
        RaftNode node = replica.Node;
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone)
            return false;
        Code code = replica.Survey.Check(_version, out string cause, out string cure);
        if (code == Code.Refused && !_hasLoggedWait)
        {
            _hasLoggedWait = true;
            replica.Logger.SwitchIsHeldUp(replica.Options.Id, _version, cause, cure);
        }
        byte[] command = CommandVersions.Enable(_version);
        if (code != Code.Ok || !replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
            return false;
        LogIndex index =
            replica.Proposals.Append(RecordKind.Command, replica.Time.NowMicros, command, _version);
        _appended = (node.Term, index);
        return true;
    }

    private bool AdmitsSwitch(in ReplyTarget target, byte version)
    {
        foreach (Member logger in replica.Node.Configuration.All.Where(member => member.Kind == MemberKind.Observer))
        {
            if (replica.Ports.Reports?.Find(logger) is { } report && report.CommandVersion < version)
            {
                return Refuse(
                    target, Code.Refused,
                    $"the Logger {logger.Id} does not support command version {version}, and would refuse the "
                        + "snapshots",
                    $"Upgrade {logger.Id} first, or remove it from the cluster");
            }
        }
        // A member that is down may come back with the older program, and could then never catch up.
        Code code = replica.Survey.Check(version, out string message, out string cure, needsAllAnswers: true);
        return code == Code.Ok || Refuse(target, code, message, cure);
    }

    private bool Refuse(in ReplyTarget target, Code code, string message, string cure)
    {
        replica.Responder.FailForVersion(target, code, message, cure);
        return false;
    }
}
