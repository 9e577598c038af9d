using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>Records as JSON: what is text as text, everything else in base 64 under a name that says so.</summary>
internal static class RecordJson
{
    /// <summary>Letters of every script as they are.</summary>
    public static readonly JsonWriterOptions Options = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Writes the fields of a record.</summary>
    /// <param name="json">Where to.</param>
    /// <param name="header">Header of the record.</param>
    /// <param name="payload">Its payload.</param>
    /// <param name="commit">Last index known to be committed; null: it is not known.</param>
    /// <param name="outcome">What came of it, if it is a conditional write.</param>
    public static void WriteFields(
        Utf8JsonWriter json, in RecordHeader header, ReadOnlySpan<byte> payload, LogIndex? commit,
        LoggedOutcome outcome = LoggedOutcome.None)
    {
        json.WriteNumber("index"u8, header.Index.Value);
        json.WriteNumber("term"u8, header.Term.Value);
        json.WriteString("time"u8, ToolText.Time(header.TimeMicros));
        json.WriteNumber("time_us"u8, header.TimeMicros);
        json.WriteString("kind"u8, ToolFlags.NameOf(header.Kind));
        json.WriteString("chain"u8, header.Chain.ToString("x16", CultureInfo.InvariantCulture));
        json.WriteNumber("bytes"u8, header.RecordLength);
        if (commit is { } known)
            json.WriteBoolean("known_committed"u8, header.Index <= known);
        if (CommandText.WriterOf(header, payload) is { } writer)
            json.WriteString("writer"u8, writer);
        if (outcome != LoggedOutcome.None)
            json.WriteString("outcome"u8, NameOf(outcome));
        WritePayload(json, header.Kind, payload);
        if (TopicStepText.Read(header.Kind, payload) is { } steps)
            TopicStepText.Write(json, steps);
        if (ShardStepText.VersionOf(header, payload) is { } version)
            json.WriteNumber("version"u8, version);
    }

    private static string NameOf(LoggedOutcome outcome) => outcome switch
    {
        LoggedOutcome.Applied => "applied",
        LoggedOutcome.Refused => "refused",
        _ => "unknown",
    };

    private static void WritePayload(Utf8JsonWriter json, RecordKind kind, ReadOnlySpan<byte> payload)
    {
        if (kind == RecordKind.Configuration
            && ConfigurationCodec.TryDecode(payload, out Configuration? configuration, out _))
        {
            WriteMembers(json, "members", configuration.Members);
            if (configuration.Previous is { } previous)
                WriteMembers(json, "previous_members", previous.Members);
        }
        else if (kind == RecordKind.Session && SessionRecord.TryDecode(payload, out SessionRecord record))
        {
            json.WriteString("action"u8, record.Action.ToString().ToLowerInvariant());
            if (record.Action is not (SessionAction.Open or SessionAction.Evict))
                json.WriteNumber("session"u8, record.First);
        }
        else if (CommandPayload.TryRead(kind, payload, out ReadOnlySpan<byte> bytes)
            && KvCommandView.TryRead(bytes, out KvCommandView command))
        {
            WriteCommand(json, command);
            if (command.Operation == KvCommand.Types.Operation.Edit)
                WriteSteps(json, CommandText.StepsOf(bytes));
            if (kind == RecordKind.SessionCommand && SessionEnvelope.TryDecode(payload, out var envelope, out _))
            {
                json.WriteNumber("session"u8, envelope.Session);
                json.WriteNumber("sequence"u8, envelope.Sequence);
            }
        }
        else if (ShardStepText.Read(kind, payload) is { } shards)
        {
            json.WriteString("operation"u8, "shards");
            json.WriteString("step"u8, ShardStepText.NameOf(shards.Step.Kind));
            json.WriteString("text"u8, shards.Text);
        }
        else if (TopicStepText.Read(kind, payload) is not null)
        {
            json.WriteString("operation"u8, "topics");
        }
        else if (KafkaGroupText.Read(kind, payload) is { } text)
        {
            json.WriteString("operation"u8, "kafka");
            json.WriteString("text"u8, text);
        }
        else if (payload.Length > 0)
        {
            WriteBytes(json, "payload", payload);
        }
    }

    private static void WriteCommand(Utf8JsonWriter json, in KvCommandView command)
    {
        json.WriteString("operation"u8, CommandText.NameOf(command.Operation));
        WriteBytes(json, "key", command.Key);
        if (command.HasValue)
            WriteBytes(json, "value", command.Value);
        if (command.Operation == KvCommand.Types.Operation.CompareAndSet && command.ExpectsValue)
            WriteBytes(json, "expected", command.Expected);
        if (command.Operation == KvCommand.Types.Operation.Increment)
            json.WriteNumber("delta"u8, command.Delta);
    }

    private static void WriteSteps(Utf8JsonWriter json, IReadOnlyList<KvCommand> steps)
    {
        json.WriteStartArray("steps");
        foreach (KvCommand step in steps)
        {
            json.WriteStartObject();
            json.WriteString("edit", step.Edit.ToString().ToLowerInvariant());
            WriteBytes(json, "key", step.Key.Span);
            if (step.Edit is KvEdit.Put or KvEdit.Append or KvEdit.Prepend)
                WriteBytes(json, "value", step.Value.Span);
            if (step.Edit is KvEdit.Add or KvEdit.Subtract)
                json.WriteNumber("delta", (ulong)step.Delta);
            if (step.Presence != KvPresence.Any)
                json.WriteString("presence", step.Presence.ToString().ToLowerInvariant());
            if (step.HasVersion)
                json.WriteNumber("version", step.Version);
            if (step.HasExpected)
                WriteBytes(json, "expected", step.Expected.Span);
            if (step.Flags != 0)
                json.WriteNumber("flags", step.Flags);
            if (step.LifetimeMs != 0)
                json.WriteNumber("lifetime_ms", step.LifetimeMs);
            if (step.ExpiresMs != 0)
                json.WriteNumber("expires_ms", step.ExpiresMs);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    private static void WriteMembers(Utf8JsonWriter json, string name, IReadOnlyList<Raft.Member> members)
    {
        json.WriteStartArray(name);
        foreach (Raft.Member member in members)
        {
            json.WriteStartObject();
            json.WriteString("id", member.Id.Value);
            json.WriteString("kind", member.Kind.ToString().ToLowerInvariant());
            json.WriteString("raft", member.PeerAddress);
            json.WriteString("client", member.ClientAddress);
            if (member.TransferAddress.Length > 0)
                json.WriteString("hrecov", member.TransferAddress);
            if (member.FeedAddress.Length > 0)
                json.WriteString("feed", member.FeedAddress);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    /// <summary>Writes a field as text, or in base 64 under a name that says so.</summary>
    public static void WriteBytes(Utf8JsonWriter json, string name, ReadOnlySpan<byte> bytes)
    {
        if (ToolText.IsText(bytes))
            json.WriteString(name, bytes);
        else
            json.WriteBase64String(name + "_base64", bytes);
    }
}
