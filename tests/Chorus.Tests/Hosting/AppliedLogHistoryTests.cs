using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Recovery;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;

namespace Chorus.Tests.Hosting;

/// <summary>A file of -logfolder holds one history, and says which part of that it lacks.</summary>
public sealed class AppliedLogHistoryTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private Guid _cluster = Guid.NewGuid();

    private string FirstFile => Path.Combine(_folder.Path, "n0-applied-0001.log");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void Another_cluster_gets_another_file()
    {
        Run("ccc");
        byte[] before = File.ReadAllBytes(FirstFile);
        _cluster = Guid.NewGuid();
        Assert.Equal("1 2 3 4", Run("cccc"));
        Assert.Equal(before, File.ReadAllBytes(FirstFile));
    }

    [Fact]
    public void An_older_copy_of_the_data_gets_another_file()
    {
        Run("cccc");
        Assert.Equal("1 2", Run("cc"));
        Assert.Equal("1 2 3 4", Describe(FirstFile));
    }

    [Fact]
    public void A_log_that_contradicts_the_file_is_refused()
    {
        Run("cc");
        var error = Assert.Throws<ChorusException>(() => Run("c-c", epochMicros: 1000));
        Assert.Contains("another command at index 2", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("cc--c", 4, "1 2 5")]
    [InlineData("..--c", 4, "1 2 5")]
    [InlineData(".cccc", 1, "1 2 3 4 5")]
    [InlineData("cc-cc", 4, "1 2 5 without 3-4")]
    [InlineData("....c", 4, "1 2 5 without 3-4")]
    [InlineData("....", 4, "1 2 without 3-4")]
    public void A_restored_state_leaves_a_hole_only_if_it_may_hold_unlogged_commands(
        string entries, ulong restored, string expected)
    {
        Run("cc");
        Assert.Equal(expected, Run(entries, restored));
        Assert.Equal(expected, Run(entries, restored));
    }

    [Fact]
    public void A_snapshot_of_the_replica_itself_leaves_no_hole_when_the_log_is_cut()
    {
        Run("cc--", takesSnapshot: true);
        Assert.Equal("1 2 5", Run("....c", restored: 4));
    }

    [Fact]
    public void A_lost_tail_is_a_hole_until_the_replica_writes_it_again()
    {
        Run("cccc", takesSnapshot: true);
        using (FileStream file = File.OpenWrite(FirstFile))
            file.SetLength(file.Length / 2);

        Assert.Equal("1 2 without 3-4", Describe(FirstFile));
        Assert.Equal("1 2 3 4", Run("cccc"));
    }

    [Fact]
    public void An_older_copy_of_the_data_voids_what_was_known_of_later_entries()
    {
        Run("cc--", takesSnapshot: true);
        Run("cc");
        Assert.Equal("1 2 5 without 3-4", Run("....c", restored: 4));
    }

    [LinuxFact]
    public void A_folder_may_be_moved_while_it_is_written()
    {
        DirectoryInfo folder = Directory.CreateDirectory(Path.Combine(_folder.Path, "applied"));
        using var file = AppliedLogFile.Open(Path.Combine(folder.FullName, "n0.log"));
        file.SetOrigin(new AppliedLogOrigin(_cluster, LogIndex.Zero));

        folder.MoveTo(Path.Combine(_folder.Path, "run1"));
        file.Cover(new LogIndex(3));

        Assert.Equal(new LogIndex(3), AppliedLogOrigin.Load(Path.Combine(folder.FullName, "n0.log"))!.IdleThrough);
    }

    [Fact]
    public void Every_tool_reports_a_hole()
    {
        const string Sentence = "the commands from index 1 to 3 are missing";
        Run("...c", restored: 3);

        ToolRun verified = ToolRun.Of(["verify", .. Directory.GetFiles(_folder.Path), "-o", "json"]);
        Assert.Equal(ExitCodes.Corruption, verified.Code);
        Assert.Equal("incomplete", Assert.Single(verified.Json.EnumerateArray()).GetProperty("verdict").GetString());
        Assert.Contains(Sentence, ToolRun.Of("verify", FirstFile).Output, StringComparison.Ordinal);
        Assert.Contains(Sentence, ToolRun.Of("stat", FirstFile).Output, StringComparison.Ordinal);
        Assert.Contains(Sentence, ToolRun.Of("dump", FirstFile).Error, StringComparison.Ordinal);
        Assert.Equal(ExitCodes.CheckFailed, ToolRun.Of("stat", FirstFile).Code);
        Assert.Equal(ExitCodes.CheckFailed, ToolRun.Of("dump", FirstFile).Code);
        Assert.Empty(ToolRun.Of("dump", FirstFile, "-from", "4").Error);

        // A copy of the file alone still has its holes.
        File.Delete(Path.ChangeExtension(FirstFile, ".origin"));
        var options = new RecoveryOptions { Sources = [], LogFolder = FirstFile, Quiet = true };
        var error = Assert.Throws<ChorusException>(() => RecoveryProcess.Run(options, TextWriter.Null, default));
        Assert.Equal((ExitCodes.CheckFailed, "incomplete_log"), (error.ExitCode, error.Code));
    }

    [Fact]
    public void A_file_of_an_earlier_release_goes_on_but_is_not_called_whole()
    {
        Run("cc");
        Assert.DoesNotContain("holes", ToolRun.Of("verify", FirstFile).Output, StringComparison.Ordinal);
        File.Delete(Path.ChangeExtension(FirstFile, ".origin"));
        Run("ccc");

        Assert.Equal("1 2 3", Describe(FirstFile));
        ToolRun verified = ToolRun.Of("verify", FirstFile);
        Assert.Equal(ExitCodes.Ok, verified.Code);
        Assert.Contains("unrecorded holes up to index 2", verified.Output, StringComparison.Ordinal);
    }

    [LinuxFact]
    public async Task A_server_logs_each_run_and_records_what_it_applied_without_the_flag()
    {
        string data = Path.Combine(_folder.Path, "data");
        using var server = new Fixtures.ReplicaProcess("n0", data);
        await ServeAsync(writes: 2, "-logfolder", _folder.Path);
        Directory.Delete(data, recursive: true);
        await ServeAsync(writes: 1, "-logfolder", _folder.Path);
        string second = FirstFile.Replace("0001.log", "0002.log", StringComparison.Ordinal);
        // Each cluster begins with the switch to its command version.
        Assert.Equal(3, Describe(FirstFile).Split(' ').Length);
        Assert.Equal(2, Describe(second).Split(' ').Length);

        await ServeAsync(writes: 3, "-snapshot", "1M");
        await ServeAsync(writes: 1, "-logfolder", _folder.Path);
        Assert.Contains("without", Describe(second), StringComparison.Ordinal);
        Waiting.Poll(() => server.HasWarnedOf("lacks the commands"), "the warning");

        async Task ServeAsync(int writes, params string[] flags)
        {
            server.Start(flags);
            using var client = new ChorusClient(Waiting.PatientOptions(server.Client));
            var keys = new KvClient(client);
            for (int i = 0; i < writes; i++)
                Assert.True((await keys.SetAsync("key"u8.ToArray(), new byte[600_000])).IsSuccess);
            if (flags.Contains("-snapshot"))
                Waiting.Poll(() => SnapshotStore.Indexes(new PosixStorage(data)).Any(), "a snapshot");
            client.Dispose();
            server.Signal("TERM");
            Assert.Equal(0, server.AwaitExit());
        }
    }

    private static string Describe(string path)
    {
        using var reader = AppliedLogReader.Open(path);
        List<string> words = [];
        while (reader.Read())
            words.Add($"{reader.Header.Index}");
        words.AddRange(reader.Coverage().Holes.Select(hole => $"without {hole.First}-{hole.Last}"));
        return string.Join(' ', words);
    }

    /// <summary>
    /// One life of a replica that ends in a crash. Its log has a letter for each index: a command (c), another entry
    /// (-), or one that was cut off (.). Returns what its file then holds.
    /// </summary>
    private string Run(string entries, ulong restored = 0, bool takesSnapshot = false, long epochMicros = 0)
    {
        var command = new ArrayBufferWriter<byte>();
        KvCommandView.Write(command, KvCommand.Types.Operation.Set, "key"u8, "value"u8);
        int cut = entries.Count(letter => letter == '.');
        RecordHeader start = cut == 0 ? default : new(0, new LogIndex((ulong)cut), new Term(1), 1, 0, RecordKind.NoOp);
        using var log = RecordLog.Open(
            new MemoryStorage(), new InlineDiskExecutor(), new LogOptions(), _cluster, start);
        for (int i = cut; i < entries.Length; i++)
            log.Append(new Term(1), entries[i] == 'c' ? RecordKind.Command : RecordKind.NoOp, epochMicros + i, []);

        var setting = new StateSetting(null, _cluster, 1, log.LastIndex);
        using var applied = AppliedLog.Open(new KvStateMachine(), _folder.Path, "n0", startsAnew: false, setting);
        applied.ResumeAfter(new LogIndex(restored), log);
        for (var index = new LogIndex(restored + 1); index <= log.LastIndex; index = index.Next)
        {
            if (log.HeaderAt(index) is { Kind: RecordKind.Command } entry)
                applied.Apply(index, entry.TimeMicros, command.WrittenSpan, new ArrayBufferWriter<byte>());
            applied.Applied(index, new SessionTable());
        }
        if (takesSnapshot)
            applied.BeginSnapshot()!.Dispose();
        return Describe(applied.Path);
    }
}
