using System.Buffers;
using System.Reflection;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.House;

namespace Chorus.Tests.Compatibility;

/// <summary>
/// Logs of every older command version replay as they did in 0.11.0. The simulator does not run those versions, so
/// these tests stand in for its mutants: they show that the logs reach both branches of each of the
/// <see cref="ReplayRules"/>.
/// </summary>
public sealed class ReplayTests(ReleasedFolders folders) : IClassFixture<ReleasedFolders>
{
    // The cheapest first.
    private static readonly string[] Logs =
    [
        "0.12-log-names", "0.12-log-order-by-key", "0.11-log-grown-compacted", "0.11-log-versions",
        "0.11-log-large-transaction", "0.11-log-full-tables",
    ];

    private static readonly ReplayRules NewestStoredRules = new(CommandVersions.FifoQueues);

    public static TheoryData<string> LogNames => [.. Logs];

    /// <summary>Each flag, with each value that it does not have somewhere in the logs.</summary>
    public static TheoryData<string, bool> WrongValues
    {
        get
        {
            TheoryData<string, bool> values = [];
            foreach (PropertyInfo flag in typeof(ReplayRules).GetProperties())
            {
                values.Add(flag.Name, true);
                if (flag.GetValue(NewestStoredRules) is true)
                    values.Add(flag.Name, false);
            }
            return values;
        }
    }

    [Theory]
    [MemberData(nameof(LogNames))]
    public void Each_stored_command_has_the_response_and_the_digest_that_it_had(string log) =>
        Assert.Null(FindDifference(log, rules => rules));

    [Theory]
    [MemberData(nameof(WrongValues))]
    public void A_stored_log_replays_differently_if_a_rule_ignores_the_version(string flag, bool value) => Assert.True(
        Logs.Any(log => FindDifference(log, rules => With(rules, flag, value)) is not null),
        $"No stored log notices that {flag} is always {value}. Store one that the previous release has written.");

    // With two conditions, a log could reach only one of them and still pass the test above.
    [Fact]
    public void Each_rule_guards_one_condition_of_the_store()
    {
        string names = string.Join('|', typeof(ReplayRules).GetProperties().Select(flag => flag.Name));
        var use = new Regex($@"(?<=\b[Rr]ules\.)({names})\b");
        ILookup<string, string> filesByFlag = (
            from file in Repository.Sources
            where !Repository.IsIn(file, "tests")
            from match in use.Matches(Repository.Read(file))
            select (Flag: match.Value, File: file)).ToLookup(one => one.Flag, one => one.File);

        Repository.Expect(
            "Read each flag of ReplayRules once, in Common/Engine/Store.",
            from flag in typeof(ReplayRules).GetProperties()
            let files = filesByFlag[flag.Name].ToArray()
            where files.Length != 1 || !Repository.IsIn(files[0], "Common/Engine/Store")
            select $"{flag.Name}: {string.Join(", ", files)}");
    }

    private static ReplayRules With(ReplayRules rules, string flag, bool value)
    {
        object boxed = rules;
        typeof(ReplayRules).GetProperty(flag)!.SetValue(boxed, value);
        return (ReplayRules)boxed;
    }

    private static KvStateMachine LoadSnapshot(IStorage storage)
    {
        var store = new KvStateMachine();
        foreach (LogIndex index in SnapshotStore.Indexes(storage))
        {
            using SnapshotReader reader = SnapshotReader.Open(storage, SnapshotNames.Of(index));
            store.Restore(index, new SnapshotRestore(reader));
        }
        return store;
    }

    // Returns the command's line in the form of expected.txt.
    private static string Apply(KvStateMachine store, RecordHeader header, ReadOnlySpan<byte> command)
    {
        var response = new ArrayBufferWriter<byte>();
        Code code = store.Apply(header.Index, header.TimeMicros, command, response);
        string hash = Convert.ToHexStringLower(SHA256.HashData(response.WrittenSpan).AsSpan(0, 4));
        // No digest covers these times, but they decide what the next leader trims.
        long droppedMicros = store.Topics.Topics.Sum(topic => topic.DroppedMicros);
        return $"{header.Index.Value} {code} {hash} {store.Digest:x16} {droppedMicros}";
    }

    // Describes the first command with another result than the stored one; null if there is none.
    private string? FindDifference(string log, Func<ReplayRules, ReplayRules> change)
    {
        string path = folders.PathOf(log);
        var expected = new Queue<string>(File.ReadLines(Path.Combine(path, StoredFormats.ExpectedName)));
        LogFolder folder = LogFolder.Open(path);
        KvStateMachine store = LoadSnapshot(folder.Storage);
        using var reader = new LogReader(folder.Storage);
        var walk = new LogWalk(reader, folder.Extent, store.RestoredIndex.Next, folder.Extent.Limit.Index.Next);
        while (walk.Read())
        {
            if (walk.Header.Kind != RecordKind.Command)
                continue;
            // A log without a switch adopts the version of its commands.
            Assert.Equal(walk.Header.CommandVersion, store.VersionOf(walk.Payload));
            store.Topics.Rules = change(store.Topics.Rules);
            string actual = Apply(store, walk.Header, walk.Payload);
            string stored = expected.Dequeue();
            if (actual != stored)
                return $"{actual} instead of {stored}";
        }
        Assert.Empty(expected);
        return null;
    }
}
