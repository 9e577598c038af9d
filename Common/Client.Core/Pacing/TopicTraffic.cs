using Chorus.Common.Protocol;
using Google.Protobuf;
using KvOperation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Client;

/// <summary>How a request loads its connection.</summary>
internal enum Traffic : byte
{
    /// <summary>It is sent at once.</summary>
    Other,

    /// <summary>It waits for room in the window of publishes.</summary>
    Publish,

    /// <summary>It waits for room in the window of pages.</summary>
    Fetch,

    /// <summary>A fetch at the end of a partition or of the changes. It takes no room: it mostly waits.</summary>
    LongPoll,
}

/// <summary>Finds the commands of the store that carry messages.</summary>
internal static class TopicTraffic
{
    public static Traffic Of(ReadOnlySpan<byte> command) => KvCommandView.OperationOf(command) switch
    {
        KvOperation.TopicFetch when NumberOf(command, TopicFetch.WaitMsFieldNumber) > 0 => Traffic.LongPoll,
        KvOperation.TopicFetch => Traffic.Fetch,
        KvOperation.Changes => Traffic.LongPoll,
        KvOperation.TopicWrite when IsPublish(command) => Traffic.Publish,
        _ => Traffic.Other,
    };

    /// <summary>A fetch that asks for at most so many bytes. Other queries of pages stay as they are.</summary>
    public static ReadOnlyMemory<byte> Narrow(ReadOnlyMemory<byte> query, long bytesMax)
    {
        if (KvCommandView.OperationOf(query.Span) != KvOperation.TopicFetch)
            return query;
        ulong asked = NumberOf(query.Span, TopicFetch.BytesMaxFieldNumber);
        if ((asked == 0 ? TopicLimits.DefaultPageBytes : asked) <= (ulong)bytesMax
            || KvCommand.Parser.ParseOrNull(query.Span) is not { } command
            || TopicFetch.Parser.ParseOrNull(command.Topic.Span) is not { } fetch)
            return query;
        fetch.BytesMax = (uint)bytesMax;
        command.Topic = fetch.ToByteString();
        return command.ToByteArray();
    }

    private static bool IsPublish(ReadOnlySpan<byte> command)
    {
        var steps = new WireReader(TopicCommand.FieldOf(command, KvCommand.TopicFieldNumber));
        return steps.Read() && TopicCommand.KindOf(steps.Bytes) is var kind
            && (kind.IsPublish() || kind == TopicStep.Types.Kind.Schedule);
    }

    private static ulong NumberOf(ReadOnlySpan<byte> query, int field)
    {
        for (var fields = new WireReader(TopicCommand.FieldOf(query, KvCommand.TopicFieldNumber)); fields.Read();)
        {
            if (fields.Field == field)
                return fields.Number;
        }
        return 0;
    }
}
