using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Client.Import;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using CsCheck;
using Google.Protobuf;

namespace Chorus.Tests.Properties;

public sealed class ImportProperties
{
    private static readonly Gen<KvEntry[]> Entries = Gen.Select(
        Property.Bytes("\"\\a\n{,", 1, 6), Property.Bytes("\"\\a\r}]", 0, 12), Gen.UInt,
        Gen.ULong[0, 253_402_300_799_999],
        (key, value, flags, expires) => new KvEntry
        {
            Key = ByteString.CopyFrom(key),
            Value = ByteString.CopyFrom(value),
            Flags = flags,
            ExpiresMs = expires,
            Version = 1,
        }).Array[0, 5];

    [Fact]
    public void An_export_is_read_back_in_any_layout_and_however_it_arrives() =>
        Gen.Select(Entries, Gen.Bool, Gen.Int[1, 40]).Holds(1000, input =>
        {
            (KvEntry[] entries, bool asArray, int chunk) = input;
            string dump = asArray
                ? new JsonArray([.. entries.Select(JsonOf)]).ToJsonString(new() { WriteIndented = true })
                : Lines(entries);
            Assert.Equal(
                entries.Select(entry => (entry.Key, entry.Value, entry.Flags, entry.ExpiresMs)),
                Read(Encoding.UTF8.GetBytes(dump), chunk).Select(edit => (
                    ByteString.CopyFrom(edit.Key.Span), ByteString.CopyFrom(edit.Value.Span), edit.Flags,
                    (ulong)(edit.Expires?.ToUnixTimeMilliseconds() ?? 0))));
        });

    [Fact]
    public void A_dump_of_etcd_is_decoded_and_refused_if_it_is_cut_off() =>
        Gen.Select(Entries, Gen.Int[1, 40], Gen.Double[0, 1]).Holds(500, input =>
        {
            (KvEntry[] entries, int chunk, double share) = input;
            byte[] dump = JsonSerializer.SerializeToUtf8Bytes(new
            {
                header = new { revision = 9 },
                kvs = entries.Select(
                    entry => new { key = entry.Key.ToBase64(), mod_revision = 27, value = entry.Value.ToBase64() }),
                count = entries.Length,
            });
            Assert.Equal(
                entries.Select(entry => (entry.Key, entry.Value)),
                Read(dump, chunk).Select(
                    edit => (ByteString.CopyFrom(edit.Key.Span), ByteString.CopyFrom(edit.Value.Span))));
            Assert.Throws<DumpException>(() => Read(dump[..(1 + (int)(share * (dump.Length - 2)))], chunk));
        });

    [Fact]
    public void A_damaged_dump_is_read_or_refused_with_a_line() =>
        Gen.Select(Entries, Property.Bytes("\"\\{}[],:0-e.nu", 0, 3), Gen.Double[0, 1], Gen.Int[0, 3])
        .Holds(3000, input =>
        {
            (KvEntry[] entries, byte[] inserted, double share, int removed) = input;
            byte[] dump = Encoding.UTF8.GetBytes(Lines(entries));
            int at = (int)(share * dump.Length);
            try
            {
                byte[] damaged = [.. dump[..at], .. inserted, .. dump.Skip(at + removed)];
                Assert.All(Read(damaged, 16), edit => Assert.False(edit.Key.IsEmpty));
            }
            catch (DumpException refusal)
            {
                Assert.Matches(@"^line [1-9]\d*: ", refusal.Message);
            }
        });

    private static JsonNode? JsonOf(KvEntry entry) => JsonNode.Parse(Lines([entry]));

    private static string Lines(KvEntry[] entries)
    {
        var lines = new LineBuffer();
        foreach (KvEntry entry in entries)
        {
            EntryJson.WriteFields(lines.BeginObject(), entry, new KeyText(hex: false));
            lines.EndObject();
        }
        return Encoding.UTF8.GetString(lines.Written);
    }

    private static List<KeyEdit> Read(byte[] dump, int chunk) =>
        [.. new DumpReader(new Trickle(dump, chunk), DumpFormat.Auto, _ => { }).Read().Select(entry => entry.Edit)];

    private sealed class Trickle(byte[] bytes, int chunk) : MemoryStream(bytes)
    {
        public override int Read(Span<byte> buffer) => base.Read(buffer[..Math.Min(chunk, buffer.Length)]);
    }
}
