using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Sweeps;

/// <summary>
/// The mutants, in two halves that run at the same time. A seed that has found the mutant before is tried first, which
/// saves most of the time. What a seed does changes with the code, so all seeds follow if that one finds nothing.
/// </summary>
internal static class Mutants
{
    private const string Seeds = "1..1500";

    private static readonly Dictionary<string, int> LastFoundBy = new()
    {
        ["AppliedBeforeData"] = 24,
        ["CommitBeyondMatch"] = 2,
        ["CommitOldTerms"] = 1,
        ["ConfigurationNotRolledBack"] = 5,
        ["CopiesBelieved"] = 11,
        ["DamageTakenForTorn"] = 76,
        ["EntriesBeforeTerm"] = 1,
        ["FarTermsBelieved"] = 5,
        ["FeedClusterIgnored"] = 58,
        ["FeedPublishesOnAppend"] = 5,
        ["FollowerAcksBeforeDurable"] = 1,
        ["FollowerReadBeforeApplied"] = 2,
        ["FollowerReadByOldAnswer"] = 449,
        ["SubscriberRewinds"] = 14,
        ["FoundersNotAwaited"] = 196,
        ["GapAccepted"] = 6,
        ["HeardStartsForgotten"] = 11,
        ["HeartbeatWithoutCommit"] = 5,
        ["IncarnationIgnored"] = 12,
        ["JointByNewMajority"] = 136,
        ["JointLeftEarly"] = 8,
        ["LeaderCountsItselfEarly"] = 1,
        ["LearnersCounted"] = 8,
        ["LeaseByLeadersTimeout"] = 70_020,
        ["LeaseFromReceipt"] = 2,
        ["LeaseNotCheckedAgain"] = 66,
        ["LeaseSurvivesTransfer"] = 325,
        ["LogTimeFollowsClock"] = 8,
        ["LongerPromiseLostAtRestart"] = 70_046,
        ["LossIgnored"] = 3,
        ["ObserversCounted"] = 1,
        ["OverlappingChanges"] = 34,
        ["OwnClockBelievedAtStart"] = 2_200_007,
        ["PinsIgnored"] = 146,
        ["PromiseLostAtRestart"] = 346,
        ["PromiseLostWithTerm"] = 86,
        ["ReadBeforeTermCommit"] = 16,
        ["ReadByOldRound"] = 132,
        ["RecoverOnlyCommitted"] = 1,
        ["RepeatsApplied"] = 2,
        ["SessionsExpireByClock"] = 2,
        ["SessionsOutsideSnapshot"] = 2,
        ["SlotsWithoutSessions"] = 8,
        ["SnapshotKeepsConfiguration"] = 11_004,
        ["SnapshotKeepsSuffix"] = 3,
        ["StaleAcksCounted"] = 189,
        ["StartsNotCompared"] = 11,
        ["TransferBeforeCommit"] = 1,
        ["TruncateAlways"] = 1,
        ["UnpinnedVotesCount"] = 2_184,
        ["VoteBeforeDurable"] = 12,
        ["VoteClearedInSameTerm"] = 1,
    };

    public static TheoryData<string> FirstHalf => [.. Half(0)];

    public static TheoryData<string> SecondHalf => [.. Half(1)];

    public static void AssertFound(string mutant)
    {
        if (!LastFoundBy.TryGetValue(mutant, out int seed) || !IsFound(mutant, $"{seed}..{seed}", out _))
        {
            // Lower seeds lack the faults that such a mutant needs.
            string seeds = (ulong)seed > Plan.LastSeedWithoutOddStarts ? $"{seed}..{seed + 1_500}" : Seeds;
            Assert.True(IsFound(mutant, seeds, out string said), said);
        }
    }

    // Mutants are static, so each runs in a process of its own.
    public static bool IsFound(string mutant, string seeds, out string said)
    {
        List<string> lines = [];
        int code = MutantHunt.RunChild(["--seeds", seeds, "--mutant", mutant, "--jobs", "1"], lines.Add);
        said = string.Join('\n', lines);
        return code == 0 && lines.Any(line => line.StartsWith($"mutant {mutant}: found", StringComparison.Ordinal));
    }

    private static IEnumerable<string> Half(int rest) =>
        MutantSwitch.NamesOf(RunKind.Cluster).Where((_, i) => i % 2 == rest);
}
