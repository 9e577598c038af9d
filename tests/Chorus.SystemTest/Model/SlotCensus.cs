using System.Collections;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.SystemTest;

/// <summary>Asks each group which slots it serves, by the wire protocol and without the shard map.</summary>
internal static class SlotCensus
{
    private const int Slots = 1024;

    /// <summary>With no move under way: each slot is served once, in equal shares.</summary>
    public static async Task VerifyAsync(IEnumerable<Cluster> groups)
    {
        BitArray[] served = await Task.WhenAll(groups.Select(ServedByAsync));
        for (int slot = 0; slot < Slots; slot++)
        {
            int servers = served.Count(slots => slots[slot]);
            Run.Expect(servers == 1, $"slot {slot} is served by {servers} groups");
        }
        int[] shares = [.. served.Select(slots => slots.Cast<bool>().Count(bit => bit)).Where(share => share > 0)];
        Run.Expect(shares.Max() - shares.Min() <= 1, $"the groups serve {string.Join(", ", shares)} slots");
    }

    private static async Task<BitArray> ServedByAsync(Cluster group)
    {
        byte[] id = (await group.LeaderStatusAsync()).ClusterId.ToByteArray();
        var list = new KvCommand
        {
            Operation = KvCommand.Types.Operation.List,
            Limit = 1,
            Group = BitConverter.ToUInt64(id) ^ BitConverter.ToUInt64(id, 8),
        };
        await using var client = new ChorusClient(group.Options with { Timeout = Run.Deadline });
        ClientResult page = (await client.ReadAsync(list.ToByteArray())).EnsureAnswered();
        return new BitArray(KvEntries.Parser.ParseFrom(page.Payload.Span).Slots.ToByteArray());
    }
}
