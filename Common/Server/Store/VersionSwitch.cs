using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps the commands of a new version out of the log until it is switched on, because the first one stops older
/// programs. Used by the leader's loop.
/// </summary>
/// <remarks>
/// A cluster may use the versions up to that of its founding release without an operator. It begins with them at once
/// if it is eager, and otherwise at the first request that needs one.
/// </remarks>
internal sealed class VersionSwitch(ReplicaContext replica, TopicState state)
{
    // Loggers report every second, so a member that is silent for this long is down.
    private const long SilenceMicros = 2_000_000;

    private readonly byte _foundingVersion = ClusterIds.FoundingVersionOf(replica.Options.ClusterId);
    private readonly bool _isEager = ClusterIds.IsEager(replica.Options.ClusterId);
    private (Term Term, byte Version) _appended;
    private (Term Term, long UntilMicros) _wait;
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
        // Read before the state, which another thread may apply to.
        bool isCurrent = replica.Applier.AppliedTerm == replica.Node.Term;
        if (version <= Enabled)
            return true;
        if (KvCommandView.OperationOf(command) == KvCommand.Types.Operation.EnableVersion)
        {
            if (FindOutdatedLogger(version) is { } logger)
            {
                return Refuse(
                    target, Code.Refused,
                    $"the Logger {logger.Id} supports command versions up to {VersionOf(logger)}, and would refuse "
                        + "the snapshots",
                    $"Upgrade {logger.Id} first, or remove it from the cluster");
            }
            // A member that is down may come back with the older program, and could then never catch up.
            Code code = replica.Survey.Check(version, out string message, out string cure, needsAllAnswers: true);
            return code == Code.Ok || Refuse(target, code, message, cure);
        }
        if (IsAppended(version))
            return true;
        // In the clusters of 0.5.0 and 0.6.0, the command itself switches its version on when it is applied.
        if (version <= _foundingVersion && _foundingVersion < CommandVersions.SingleSwitch)
            return true;
        if (!isCurrent)
            return Refuse(target, Code.Overloaded, "the new leader has not applied the log yet", Responder.TryLater);
        if (version <= _foundingVersion)
            return TrySwitchAtFirstUse(target, version);
        return Refuse(
            target, Code.Refused, $"this needs command version {version}, which is not switched on in this cluster",
            $"Upgrade all servers, backup jobs and change readers, and then run: Client command-version {version}");
    }

    /// <summary>A Logger that keeps an operator from switching a version on; null if there is none.</summary>
    /// <remarks>Released scripts switch the versions up to 7 on beside older Loggers, so that stays possible.</remarks>
    public Member? FindOutdatedLogger(byte version) => version <= CommandVersions.SingleSwitch
        ? null
        : replica.Node.Configuration.All.FirstOrDefault(
            member => member.Kind == MemberKind.Observer && VersionOf(member) < version);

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
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone || IsAppended(_foundingVersion))
            return false;
        byte[] command = CommandVersions.Enable(_foundingVersion);
        if (replica.Survey.Check(_foundingVersion, out _, out _) != Code.Ok
            || !replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
            return false;
        Append(command, _foundingVersion);
        return true;
    }

    // Goes to the newest version that all members support, so that a new cluster does not run by older rules.
    private bool TrySwitchAtFirstUse(in ReplyTarget target, byte needed)
    {
        uint common = Math.Min(_foundingVersion, CommandVersions.Newest);
        foreach (Member member in replica.Node.Configuration.All.Where(member => member.Id != replica.Options.Id))
        {
            uint? supported = VersionOf(member);
            if (supported is null && WaitsForSilentMembers())
            {
                return Refuse(
                    target, Code.Overloaded, $"{member.Id} has not yet reported which commands it supports",
                    Responder.TryLater);
            }
            if (supported < needed)
            {
                return Refuse(
                    target, Code.Refused,
                    $"this needs command version {needed}, and {member.Id} supports versions up to {supported}",
                    "Install the newer program on every member first");
            }
            // A member that is down is taken to run the founding release. No later request would switch any further.
            common = Math.Min(common, supported ?? common);
        }
        byte version = (byte)Math.Max(common, needed);
        byte[] command = CommandVersions.Enable(version);
        if (!replica.Proposals.HasRoom(target, RecordHeader.SizeBytes + command.Length))
            return false;
        Append(command, version);
        return true;
    }

    // Null if the member has not been heard.
    private uint? VersionOf(Member member)
    {
        if (member.Kind != MemberKind.Observer)
            return replica.Survey.VersionOf(member);
        if (replica.Ports.Reports?.Find(member) is not { } report)
            return null;
        return Math.Max(report.CommandVersion, CommandVersions.PreviousRelease);
    }

    // Once in a term, so that a member that is down cannot hold up the request for long.
    private bool WaitsForSilentMembers()
    {
        long nowMicros = replica.Clock.MonotonicMicros;
        if (_wait.Term != replica.Node.Term)
            _wait = (replica.Node.Term, nowMicros + SilenceMicros);
        return nowMicros < _wait.UntilMicros;
    }

    private bool IsAppended(byte version) => _appended.Term == replica.Node.Term && version <= _appended.Version;

    private void Append(byte[] command, byte version)
    {
        _appended = (replica.Node.Term, version);
        replica.Proposals.Append(RecordKind.Command, replica.Time.NowMicros, command, version);
    }

    private bool Refuse(in ReplyTarget target, Code code, string message, string cure)
    {
        replica.Responder.FailForVersion(target, code, message, cure);
        return false;
    }
}
