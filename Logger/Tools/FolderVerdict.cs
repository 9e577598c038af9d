using System.Globalization;
using System.Text;
using System.Text.Json;
using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>What became of the verification of one folder.</summary>
internal sealed class FolderVerdict(LogFolder folder)
{
    /// <summary>Records verified.</summary>
    public ulong Records { get; set; }

    /// <summary>Their bytes, headers included.</summary>
    public long Bytes { get; set; }

    /// <summary>The last one verified.</summary>
    public RecordHeader Last { get; set; }

    /// <summary>The verified snapshot that the log continues; null: there is none.</summary>
    public SnapshotInfo? Snapshot { get; set; }

    /// <summary>The message files.</summary>
    public MessageFiles Messages { get; } = new(folder);

    /// <summary>What a restore would give; null for a replica, and if the log or the snapshot is damaged.</summary>
    public RestorableState? Restorable { get; set; }

    /// <summary>The first damage; null: there is none.</summary>
    public LogCorruptionException? Damage { get; set; }

    /// <summary>Whether its files are intact, and yet a plain restore would refuse it against all intention.</summary>
    public bool IsIncomplete => Damage is null && Restorable is { IsSound: false };

    private string Verdict => Damage is not null ? "damaged" : IsIncomplete ? "incomplete" : "ok";

    /// <summary>For people.</summary>
    public string Text()
    {
        LogExtent extent = folder.Extent;
        var text = new StringBuilder(folder.Location);
        text.Append(": ").Append(Verdict == "ok" ? Verdict : Verdict.ToUpperInvariant()).Append('\n');
        text.Append(CultureInfo.InvariantCulture, $"  {Plural.Grouped(Records, "record")}");
        if (Records > 0)
            text.Append(
                CultureInfo.InvariantCulture,
                $" ({extent.First} to {Last.Index}), {ToolText.Bytes(Bytes)}, chain {Last.Chain:x16}");
        text.Append(
            CultureInfo.InvariantCulture,
                $"\n  {Plural.Of(extent.Segments.Count, "segment")} of cluster {extent.ClusterId}");
        if (folder.Identity is { } identity)
            text.Append(CultureInfo.InvariantCulture, $", folder of {identity.NodeId}");
        if (Snapshot is { } snapshot)
            text.Append(
                CultureInfo.InvariantCulture,
                $"\n  a snapshot of {ToolText.Bytes(snapshot.LengthBytes)} holds the state at index {snapshot.Index}");
        else if (extent.First > new LogIndex(1))
            text.Append(CultureInfo.InvariantCulture, $"\n  records before {extent.First} are no longer kept");
        if (folder.Commit is { } commit && commit < extent.Limit.Index)
            text.Append(CultureInfo.InvariantCulture, $"\n  known to be committed up to {commit}");
        if (Messages.Files > 0)
            text.Append(
                CultureInfo.InvariantCulture,
                $"\n  {Plural.Grouped(Messages.Messages, "message")} in {Plural.Grouped(Messages.Files, "file")}, "
                    + $"{ToolText.Bytes(Messages.Bytes)}");
        if (Messages.Gaps > 0)
            text.Append(", with ").Append(Plural.Grouped(Messages.Gaps, "gap")).Append(" between them");
        if (folder.TailNote is { } note)
            text.Append("\n  ").Append(note);
        if (Restorable is { } state)
            text.Append("\n  ").Append(TextOf(state));
        if (Damage is { } damage)
            text.Append("\n  ").Append(damage.Message);
        return text.ToString();
    }

    /// <summary>For programs.</summary>
    public void Write(Utf8JsonWriter json)
    {
        json.WriteStartObject();
        json.WriteString("folder", folder.Location);
        json.WriteString("verdict", Verdict);
        json.WriteString("cluster", folder.Extent.ClusterId);
        if (folder.Identity is { } identity)
            json.WriteString("node", identity.NodeId);
        json.WriteNumber("segments", folder.Extent.Segments.Count);
        json.WriteNumber("records", Records);
        json.WriteNumber("bytes", Bytes);
        json.WriteNumber("first", folder.Extent.First.Value);
        json.WriteNumber("last", Records > 0 ? Last.Index.Value : folder.Extent.First.Value - 1);
        json.WriteString("chain", Last.Chain.ToString("x16", CultureInfo.InvariantCulture));
        if (Snapshot is { } snapshot)
            json.WriteNumber("snapshot", snapshot.Index.Value);
        if (folder.Commit is { } commit)
            json.WriteNumber("known_committed", commit.Value);
        json.WriteNumber("message_files", Messages.Files);
        json.WriteNumber("messages", Messages.Messages);
        json.WriteNumber("message_gaps", Messages.Gaps);
        if (folder.TailNote is { } note)
            json.WriteString("tail_note", note);
        if (Restorable is { } state)
            Write(json, state);
        if (Damage is { } damage)
        {
            json.WriteString("file", damage.File);
            json.WriteNumber("offset", damage.Offset);
            json.WriteString("message", damage.Message);
        }
        json.WriteEndObject();
    }

    private string TextOf(RestorableState state)
    {
        if (state.Obstacle is { } obstacle)
            return $"cannot be restored: {obstacle}";
        string time = state.Last.TimeMicros > 0 ? $", {TimeOf(state)}" : "";
        string text = $"can be restored up to index {state.Last.Index}{time}";
        if (state.Shortfall is { } shortfall)
            return $"{text}. {shortfall}, so later writes are missing, and restore needs -to {state.Last.Index}";
        return RecordArchive.IsEarlierRecord(folder.Location) ? $"{text}. A gap follows" : text;
    }

    private string TimeOf(RestorableState state) => ToolText.Time(FolderMoments.ClocksAt(folder, state.Last));

    private void Write(Utf8JsonWriter json, RestorableState state)
    {
        json.WriteBoolean("restorable", state.Obstacle is null);
        json.WriteBoolean("ends_at_gap", GapMark.EndsAtGap(folder, state.Last.Index));
        if (state.Obstacle is { } obstacle)
        {
            json.WriteString("why_not_restorable", obstacle);
            return;
        }
        json.WriteNumber("restorable_index", state.Last.Index.Value);
        if (state.Last.TimeMicros > 0)
            json.WriteString("restorable_time", TimeOf(state));
    }
}
