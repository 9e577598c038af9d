using System.CommandLine;
using System.Text.Json;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Logger.Tools;

/// <summary><c>verify</c>: reads every record of folders, and says whether all is as it was written.</summary>
internal sealed class VerifyCommand(ToolContext context)
{
    private readonly Argument<string[]> _folders = new("DIR")
    {
        Description = "log folders, data directories of replicas, or s3://BUCKET/PREFIX; opened read-only, so their "
            + "processes may be running",
        Arity = ArgumentArity.OneOrMore,
    };
    private readonly FlagOption<bool> _deep = Flag.Switch(
        "deep", "read every object of a bucket, not only its listing");
    private readonly FlagOption<TimeSpan?> _maxAge = Flag.Value<TimeSpan?>(
        "max-age", "TIME", "exit code 4 if the newest restorable write of a cluster in a bucket is older than this, "
            + "unless the cluster is retired. Holes before the newest base then do not count as damage",
        text => TimeText.Duration(text) ?? throw ChorusException.Usage(
            $"-max-age: '{text}' is not a duration", "Write it with a unit, as in 90s or 1h"),
        null, null);
    private readonly EndpointFlags _endpoint = new();

    /// <summary>Builds the command.</summary>
    public Command Create()
    {
        var command = new Command(
            "verify", "Reads every record and checks checksum, index, chain, and the order of terms and times; then "
                + "the message files of topics. Exit code 5 if something is damaged or missing, with file and offset. "
                + "It prints to which time a Logger's folder, a backup or a bucket can be restored. Exit code 4 if a "
                + "folder cannot be restored in full, unless -keep or a bucket has cut its log.")
        {
            _folders, ToolFlags.Format, _deep, _maxAge,
        };
        foreach (Option option in _endpoint.Options)
            command.Options.Add(option);
        command.SetAction(Run);
        return command.WithExamples(
            new("Logger verify data/log0", "one folder"),
            new("Logger verify data/* -o json", "all folders, as JSON"),
            new("Logger verify s3://acme/chorus -deep", "every object of a bucket"));
    }

    private int Run(ParseResult parsed, CancellationToken stop)
    {
        bool asJson = parsed.GetValue(ToolFlags.Format) == ToolFormat.Json;
        string[] paths = [.. parsed.GetValue(_folders)!.Where(path => !IsOtherFile(path))];
        if (paths.Length == 0)
        {
            throw ChorusException.Failed(
                "applied_log", $"{string.Join(", ", parsed.GetValue(_folders)!)}: not a log, so nothing was verified",
                "Name a folder, or a file that -logfolder wrote");
        }
        FlagChecks.Require(
            parsed.GetValue(_maxAge) is null || paths.Any(BucketAddress.IsOne), "-max-age is only for a bucket",
            "Name s3://BUCKET/PREFIX, or drop it");
        using var json = new Utf8JsonWriter(context.Output, RecordJson.Options);
        if (asJson)
            json.WriteStartArray();
        bool damaged = false;
        bool isIncomplete = false;
        List<BucketVerdict> buckets = [];
        foreach (string path in paths)
        {
            if (BucketAddress.IsOne(path))
            {
                buckets.AddRange(VerifyBucket(parsed, path, asJson ? json : null, stop));
                continue;
            }
            IReadOnlyList<string> files = AppliedLogReader.Find(path);
            foreach (string file in files)
                damaged |= !new AppliedLogTool(context, file, stop).Verify(asJson ? json : null);
            if (files.Count > 0)
                continue;
            try
            {
                FolderVerdict verdict = Verify(LogFolder.Open(path), stop);
                damaged |= verdict.Damage is not null;
                isIncomplete |= verdict.IsIncomplete;
                if (asJson)
                    verdict.Write(json);
                else
                    context.Tell(verdict.Text());
            }
            catch (LogCorruptionException damage)
            {
                // Not even the headers of the segments can be read.
                damaged = true;
                if (asJson)
                    WriteUnreadable(json, path, damage);
                else
                    context.Tell($"{Path.GetFullPath(path)}: DAMAGED\n  {damage.Message}");
            }
        }
        if (asJson)
        {
            json.WriteEndArray();
            json.Flush();
            context.Tell("");
        }
        if (damaged || !buckets.TrueForAll(verdict => verdict.IsIntact))
            return ExitCodes.Corruption;
        int code = parsed.GetValue(_maxAge) is { } age ? CheckAge(buckets, age) : ExitCodes.Ok;
        return isIncomplete ? ExitCodes.CheckFailed : code;
    }

    private int CheckAge(List<BucketVerdict> buckets, TimeSpan age)
    {
        long oldestMicros = new SystemClock().UnixMicros - (long)age.TotalMicroseconds;
        List<BucketVerdict> stale = buckets.FindAll(one => !one.Check.IsRetired && one.NewestMicros < oldestMicros);
        foreach (BucketVerdict verdict in stale)
        {
            context.Error.WriteLine(
                $"error: the newest restorable write of {verdict.Cluster} is older than -max-age. Check its Logger; "
                    + "if the cluster is gone, run Logger retire");
        }
        return stale.Count > 0 ? ExitCodes.CheckFailed : ExitCodes.Ok;
    }

    private List<BucketVerdict> VerifyBucket(
        ParseResult parsed, string path, Utf8JsonWriter? json, CancellationToken stop)
    {
        BucketAddress address = _endpoint.Complete(parsed, BucketAddress.Parse(path), context.Variable);
        List<BucketVerdict> verdicts = BucketVerdict.Of(
            address, parsed.GetValue(_deep), skipsEarlierTimes: parsed.GetValue(_maxAge) is not null, context, stop);
        foreach (BucketVerdict verdict in verdicts)
        {
            if (json is null)
                context.Tell(verdict.Text());
            else
                verdict.Write(json);
        }
        return verdicts;
    }

    // Such as the lock among the files of a -logfolder, which would pass for a log without records.
    private static bool IsOtherFile(string path) => File.Exists(path) && Path.GetExtension(path) != ".log"
        && new FileInfo(path).Length < RecordHeader.SizeBytes;

    private static FolderVerdict Verify(LogFolder folder, CancellationToken stop)
    {
        var verdict = new FolderVerdict(folder);
        using var reader = new LogReader(folder.Storage);
        var walk = new LogWalk(reader, folder.Extent, folder.Extent.First, folder.Extent.Limit.Index.Next);
        try
        {
            while (walk.Read())
            {
                ToolReading.CheckStop(walk.Header.Index, stop);
                verdict.Records++;
                verdict.Bytes += walk.Record.Length;
                verdict.Last = walk.Header;
            }
            ToolReading.CheckComplete(walk, folder);
            ToolReading.ThrowDamage(folder);
            if (folder.Identity is { IsObserver: true })
                verdict.Snapshot = VerifySnapshot(folder, reader);
            // Before the message files: a restore needs only some of them.
            if (folder.Identity is { IsObserver: true })
                verdict.Restorable = RestorableState.Of(folder, verdict.Snapshot, stop);
            verdict.Messages.Verify(stop);
        }
        catch (LogCorruptionException damage)
        {
            verdict.Damage = damage;
        }
        return verdict;
    }

    // No state can be made of a record that begins after a snapshot without that snapshot.
    private static SnapshotInfo? VerifySnapshot(LogFolder folder, LogReader reader)
    {
        if (SnapshotStore.Indexes(folder.Storage).Take(1).ToArray() is not [var index])
            return null;
        SnapshotInfo snapshot = SnapshotReader.Verify(folder.Storage, SnapshotNames.Of(index));
        LogExtent extent = folder.Extent;
        if (extent.Segments.Count > 0 && index.Next < extent.First)
            return null;
        bool isOtherLog = snapshot.Header.ClusterId != extent.ClusterId
            || (extent.Segments.Count > 0 && index <= extent.Limit.Index
                && reader.HeaderAt(extent, index) is { } record && record.Chain != snapshot.Header.Last.Chain);
        return isOtherLog
            ? throw SnapshotDamage.At(folder.Storage, snapshot.Name, 0, "it belongs to another log than the segments")
            : snapshot;
    }

    private static void WriteUnreadable(Utf8JsonWriter json, string path, LogCorruptionException damage)
    {
        json.WriteStartObject();
        json.WriteString("folder", Path.GetFullPath(path));
        json.WriteString("verdict", "damaged");
        json.WriteString("file", damage.File);
        json.WriteNumber("offset", damage.Offset);
        json.WriteString("message", damage.Message);
        json.WriteEndObject();
    }
}
