using System.Globalization;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Recovery;

public sealed class DamagedReplicaTests : IDisposable
{
    private const int Keys = 200;

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_replica_with_a_damaged_segment_says_so_and_repairs_it_from_the_others()
    {
        var a = new RunningReplica("a", Folder("a"));
        await WriteAsync(a, 1);
        var b = new RunningReplica("b", Folder("b"), a);
        var c = new RunningReplica("c", Folder("c"), a);
        await a.UntilVotersAsync(3);
        // In several batches: damage in the last one would count as a torn write.
        for (int i = 0; i < 4; i++)
        {
            await WriteAsync(a, Keys / 4);
            ulong last = (await a.UntilAsync(_ => true, "a answers")).CommitIndex;
            await c.UntilAsync(status => status.DurableIndex >= last, "c has it on its disk");
        }
        await c.UntilAsync(status => status.AppliedIndex > Keys, "c has applied it");
        foreach (RunningReplica replica in new[] { c, b, a })
            replica.Dispose();
        SegmentVandal.FlipInTheMiddle(Folder("c"));

        string? awaited = null;
        using var damaged = new RunningReplica("c", Folder("c"), endpoints: c.Endpoints, host: options =>
            new(options, () => new KvStateMachine(), NullLoggerFactory.Instance) { WaitsFor = what => awaited = what });
        Status said = await damaged.UntilAsync(status => status.Role == "repairing", "c says what it does");
        Assert.Contains("records ", said.Repair, StringComparison.Ordinal);
        Assert.Contains("segment-", said.Repair, StringComparison.Ordinal);
        Assert.Equal(3, said.Members.Count);
        Assert.Equal("other members to repair its log", awaited);

        using var one = new RunningReplica("a", Folder("a"), endpoints: a.Endpoints);
        using var two = new RunningReplica("b", Folder("b"), endpoints: b.Endpoints);
        Status whole = await damaged.UntilAsync(
            status => status.Role is "follower" or "leader" && status.AppliedIndex > Keys
                && status.Leader.Length > 0, "c takes part again");
        Assert.Empty(whole.Repair);
        await WriteAsync(one, 5);
        Status other = await one.UntilAsync(status => status.AppliedIndex > whole.AppliedIndex, "a applies");
        await damaged.UntilAsync(
            status => status.AppliedIndex >= other.AppliedIndex && status.Digest == other.Digest,
            "both hold the same");
    }

    private static async Task WriteAsync(RunningReplica replica, int keys)
    {
        await using var client = new ChorusClient(Waiting.PatientOptions(replica.ClientAddress));
        var store = new KvClient(client);
        for (int i = 0; i < keys; i++)
        {
            byte[] key = Encoding.UTF8.GetBytes(i.ToString(CultureInfo.InvariantCulture));
            ClientResult result = await store.SetAsync(key, new byte[100]);
            Assert.True(result.IsSuccess, result.Message);
        }
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);
}
