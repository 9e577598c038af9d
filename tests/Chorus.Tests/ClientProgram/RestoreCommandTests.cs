using System.Text.Json.Nodes;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Tests.Backup;
using Chorus.Tests.LoggerProgram;

namespace Chorus.Tests.ClientProgram;

public sealed class RestoreCommandTests : IDisposable
{
    private readonly ProgramRun _program = new();

    public void Dispose() => _program.Dispose();

    [Fact]
    public void A_lost_majority_is_never_given_up_by_accident()
    {
        MakeReplica("old");
        _program.Set("CHORUS_I_ACCEPT_DATA_LOSS", "true");
        Assert.Equal(ExitCodes.Usage, _program.Run("force-recovery", "old", "-data", "new", "-id", "n0"));
        Assert.Contains("this may lose acknowledged writes", _program.Error, StringComparison.Ordinal);
        Assert.False(Directory.Exists(Path.Combine(_program.Folder, "new")));
        Assert.Equal(
            ExitCodes.Ok,
            _program.Run("force-recovery", "old", "-data", "new", "-id", "n0", "-i-accept-data-loss", "-o", "json"));
        Assert.Equal("n0", (string?)JsonNode.Parse(_program.Out)!["member"]);
        Assert.Equal("n0", NodeNameIn("new"));
    }

    [Theory]
    [InlineData(":12000", "-hjoin :13000\n")]
    [InlineData("host0:12000", "-hjoin host0:13000 -keyring keys\n")]
    public void The_suggested_start_lets_the_other_nodes_join(string raft, string flags)
    {
        MakeReplica("old");
        Assert.Equal(
            ExitCodes.Ok,
            _program.Run("force-recovery", "old", "-data", "new", "-id", "n0", "-raft", raft, "-i-accept-data-loss"));
        Assert.Contains(flags, _program.Out, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_restore_keeps_the_age_limits_and_warns_of_one_that_will_remove_most_messages()
    {
        using (var replica = new RunningReplica("a", Path.Combine(_program.Folder, "old")))
        {
            BackupTests.WaitForLeader(replica);
            await using var store = new KeyValueStore($"{replica.Client}");
            await store.Topic("brief").CreateAsync(new() { Age = TimeSpan.FromMinutes(10) });
            await store.Topic("brief").PublishAsync("soon too old");
            await store.Topic("lasting").CreateAsync(new() { Age = TimeSpan.FromDays(7) });
            await store.Topic("lasting").PublishAsync("good for a week");
        }

        Assert.Equal(
            ExitCodes.Ok,
            _program.Run("force-recovery", "old", "-data", "new", "-id", "n0", "-i-accept-data-loss", "-o", "json"));

        JsonNode expiring = Assert.Single(JsonNode.Parse(_program.Out)!["expiring_topics"]!.AsArray())!;
        Assert.InRange(((DateTimeOffset)expiring["kept_until"]! - DateTimeOffset.UtcNow).TotalHours, 71, 72);
        Assert.Contains($"older than 10m at {expiring["kept_until"]}", _program.Error, StringComparison.Ordinal);
        Assert.Contains("Client topic set brief -age none", _program.Error, StringComparison.Ordinal);
        ReplayedState state = StateReplay.Run(Path.Combine(_program.Folder, "new"), null, true, default);
        Assert.Equal([600_000ul, 7 * 86_400_000], state.Store.Topics.Topics.Select(topic => topic.Settings.AgeMs));
    }

    [Theory]
    [InlineData("2023-11-14T22:13:30Z", 9, "")]
    [InlineData("2023-11-14T22:13:30.000001Z", 10, "")]
    [InlineData("2023-11-14T22:13:40.000001Z", 20, "")]
    [InlineData("2023-11-14T22:15:00Z", 20, "")]
    [InlineData("2023-11-14T22:15:01Z", null, "complete only up to 2023-11-14T22:15:00.000000Z")]
    [InlineData("now", null, "write -to 20")]
    [InlineData("2999-01-01T00:00Z", null, "write -to 20")]
    [InlineData("2023-11-14T00:00Z", null, "no state from before")]
    public void A_time_restores_the_state_just_before_it(string time, int? index, string message)
    {
        string folder = Path.Combine(_program.Folder, "log");
        using (NodeDirectory directory = NodeDirectory.Open(folder, "log0", isObserver: true))
            directory.SetCluster(new Guid("00112233-4455-6677-8899-aabbccddeeff"));
        SampleLog.Write(folder, 20, commit: 20);
        new CompleteMark(new(20), SampleLog.StartMicros + 100_000_000).Store(new PosixStorage(folder));

        int code = _program.Run("restore", "log", "-to", time, "-data", "new", "-id", "n0", "-dry-run", "-o", "json");

        Assert.Contains(message, _program.Error, StringComparison.Ordinal);
        Assert.Equal(index, code == ExitCodes.Ok ? (int)JsonNode.Parse(_program.Out)!["index"]! : null);
    }

    [Theory]
    [InlineData(50, 600, 0, "at index 49:")]
    [InlineData(740, 600, 0, "at index 149:")]
    [InlineData(690, 600, 0, "between the indexes 89 and 99")]
    [InlineData(135, -5, 0, "at index 134:")]
    [InlineData(80, -50, 0, "between the indexes 79 and 122")]
    [InlineData(90, 0, 30, "between the indexes 59 and 89")]
    [InlineData(110, 0, 30, "at index 109:")]
    public void A_restore_goes_by_the_clocks_or_names_the_indexes_between_which_the_time_lies(
        int second, int aheadSeconds, int jumpSeconds, string outcome)
    {
        const long Second = 1_000_000;
        const long NoteMicros = SampleLog.StartMicros + (100 * Second);
        string folder = Path.Combine(_program.Folder, "log");
        using (NodeDirectory directory = NodeDirectory.Open(folder, "log0", isObserver: true))
            directory.SetCluster(new Guid("00112233-4455-6677-8899-aabbccddeeff"));
        PauseJumps jumps = PauseJumps.None.With([new TimeJump(NoteMicros - (jumpSeconds * Second), NoteMicros)]);
        SampleLog.Write(folder, 100, note: new TimeNote(0, jumps, aheadSeconds * Second));
        SampleLog.Write(folder, 200, commit: 200);
        string time = $"{DateTime.UnixEpoch.AddSeconds((SampleLog.StartMicros / Second) + second):s}Z";

        int code = _program.Run("restore", "log", "-to", time, "-data", "new", "-id", "n0", "-dry-run");

        Assert.Equal(outcome.StartsWith("at") ? ExitCodes.Ok : ExitCodes.Failed, code);
        Assert.Contains(outcome, _program.Out + _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_dry_run_verifies_and_makes_nothing()
    {
        MakeReplica("old");
        Assert.Equal(ExitCodes.Ok, _program.Run("force-recovery", "old", "-data", "new", "-id", "n0", "-dry-run"));
        Assert.Contains("verified", _program.Out, StringComparison.Ordinal);
        Assert.Contains("nothing was made", _program.Out, StringComparison.Ordinal);
        Assert.Equal(["old"], Directory.GetDirectories(_program.Folder).Select(Path.GetFileName));
    }

    [Fact]
    public void The_line_that_starts_the_node_names_the_addresses_that_were_given()
    {
        MakeReplica("old");
        Assert.Equal(
            ExitCodes.Ok,
            _program.Run(
                "force-recovery", "old", "-data", "new", "-id", "n0", "-i-accept-data-loss", "-hrecov", ":14444",
                "-feed", ":16666"));
        Assert.Contains(" -hrecov 127.0.0.1:14444 -feed 127.0.0.1:16666 ", _program.Out, StringComparison.Ordinal);
    }

    [Fact]
    public void What_cannot_be_restored_is_said_with_the_cure()
    {
        MakeReplica("old");
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "nowhere", "-data", "new", "-id", "n0"));
        Assert.Contains("There is no folder", _program.Error, StringComparison.Ordinal);
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "old", "-data", "old", "-id", "n0"));
        Assert.Contains("not empty", _program.Error, StringComparison.Ordinal);
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "old", "-data", "new", "-id", "n0"));
        Assert.Contains("data directory of a replica", _program.Error, StringComparison.Ordinal);
        Assert.Equal(ExitCodes.Usage, _program.Run("restore", "old", "-data", "new", "-id", "no name"));
        Assert.Equal(ExitCodes.Usage, _program.Run("restore", "old", "-id", "n0"));
        Assert.Equal(ExitCodes.Usage, _program.Run("restore", "old", "-data", "", "-id", "n0"));
        Assert.Contains("-data is missing", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_replica_that_runs_is_no_survivor()
    {
        using var replica = new RunningReplica("a", Path.Combine(_program.Folder, "old"));
        BackupTests.WaitForLeader(replica);
        Assert.Equal(
            ExitCodes.Failed,
            _program.Run("force-recovery", "old", "-data", "new", "-id", "n0", "-i-accept-data-loss"));
        Assert.Contains("is in use", _program.Error, StringComparison.Ordinal);
        Assert.False(Directory.Exists(Path.Combine(_program.Folder, "new")));
    }

    private void MakeReplica(string name)
    {
        using var replica = new RunningReplica("a", Path.Combine(_program.Folder, name));
        BackupTests.WaitForLeader(replica);
    }

    private string NodeNameIn(string name) =>
        LogFolder.Open(Path.Combine(_program.Folder, name)).Identity!.NodeId;
}
