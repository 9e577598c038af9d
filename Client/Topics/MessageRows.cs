using System.Buffers;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Writes messages as CSV, without their headers.</summary>
internal static class MessageRows
{
    public static void PrintHead(Terminal terminal)
    {
        terminal.Out.Write("topic,partition,offset,time,key,key_hex,value,value_hex\r\n");
        terminal.Out.Flush();
    }

    public static void Add(IBufferWriter<byte> lines, string topic, List<StoredMessage> page)
    {
        var csv = new CsvRows(lines);
        foreach (StoredMessage message in page)
        {
            csv.Add(topic);
            csv.Add((ulong)message.Partition);
            csv.Add((ulong)message.Offset);
            csv.Add(TimeText.Of(message.TimeMicros));
            AddField(csv, message.Field(TopicMessage.KeyFieldNumber));
            AddField(csv, message.Field(TopicMessage.ValueFieldNumber));
            csv.EndRow();
        }
    }

    private static void AddField(CsvRows csv, ReadOnlyMemory<byte>? field)
    {
        if (field is { } bytes)
            csv.AddBytes(bytes.Span);
        else
            csv.AddNoBytes();
    }
}
