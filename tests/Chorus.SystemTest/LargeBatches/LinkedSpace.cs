using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>
/// Two topics share every segment, and the larger one is deleted. The leader, whose small disk they have filled, must
/// take publishes again. The followers have plenty of room, and must still keep the bound on wasted space
/// that docs/topics.md states.
/// </summary>
internal sealed class LinkedSpace(Run run, Programs programs, Cluster cluster, KeyValueStore store)
{
    private const long SegmentBytes = 64 << 20;

    private readonly NumberedStream _kept = new(run, store, "kept");
    private readonly NumberedStream _deleted = new(run, store, "deleted", largeBytes: 900_000);
    private readonly Node _leader = cluster.Nodes[0];

    /// <summary>Resizes the small disk of a node.</summary>
    public static Task SetFreeSpaceAsync(Programs programs, Node node, long bytes)
    {
        var disk = new DriveInfo(node.Disk);
        long size = disk.TotalSize - disk.TotalFreeSpace + bytes;
        // The old options may name a user id that is not valid in this namespace.
        return programs.ToolAsync("mount", "--options-mode=ignore", "-o", $"remount,size={size}", node.Disk);
    }

    public async Task PlayAsync()
    {
        await run.AllAsync(_kept.CreateAsync(), _deleted.CreateAsync());
        await run.UntilClearAsync("the deletion alone would leave more than the bound", async () =>
        {
            for (int i = 0; i < 32; i++)
                await run.AllAsync(_kept.PublishAsync(), _deleted.PublishAsync());
            return cluster.Nodes.All(ExceedsBound) ? null : Usage();
        });
        if (_leader.HasSmallDisk)
        {
            await SetFreeSpaceAsync(programs, _leader, bytes: 320 << 20);
            await FillDiskAsync();
            await WriteKeysAsync();
            // The keys cause a cut of the log, which may have made some room.
            await FillDiskAsync();
        }
        else
            run.Say("  the disk is not filled: this user may not mount a small file system");
        run.Say($"  before the deletion: {Usage()}");

        await store.Topic(_deleted.Topic).DeleteAsync(run.Stop);
        await LeadAsync();
        await _kept.PublishAsync(16);
        run.Say("  publishes are taken");
        await run.UntilClearAsync(
            "the space of the deleted topic is free",
            () => Task.FromResult(cluster.Nodes.Any(ExceedsBound) ? Usage() : null), Run.Wrong);
        run.Say($"  after the deletion: {Usage()}");
        await _kept.VerifyAsync(cluster);
    }

    // A link that is deleted meanwhile does not count.
    private static long LinkedBytes(Node node) => new DirectoryInfo(LinkedBatch.FolderOf(node))
        .GetFiles("*.segment").Where(link => link.Exists).Sum(link => link.Length);

    private long BoundBytes(Node node)
    {
        long keptBytes = LinkedBatch.At(node, _kept).Sum(batch => (long)batch.Bytes);
        return keptBytes + (keptBytes / 4) + (3 * SegmentBytes);
    }

    private bool ExceedsBound(Node node) => LinkedBytes(node) > BoundBytes(node);

    private string Usage() => string.Join(", ", cluster.Nodes.Select(
        node => $"{node.Name} links {LinkedBytes(node) >> 20} MiB (bound {BoundBytes(node) >> 20})"));

    private async Task FillDiskAsync()
    {
        ChorusClientException? refusal = null;
        await run.UntilClearAsync("publishes are refused for lack of space", async () =>
        {
            await LeadAsync();
            refusal = null;
            for (int i = 0; i < 64 && refusal is null; i++)
                refusal = await _kept.TryPublishAsync() ?? await _deleted.TryPublishAsync();
            return refusal is ClientException { Result.Code: Code.DiskFull } ? null : refusal?.Message ?? Usage();
        });
        run.Say($"  {refusal!.Message}");
    }

    // More than a segment, so that the log needs new room.
    private async Task WriteKeysAsync()
    {
        byte[] value = new byte[1_000_000];
        for (long written = 0; written <= SegmentBytes; written += value.Length)
            await store.SetAsync("beside full topics", value, null, run.Stop);
    }

    // Only the leader's disk decides about publishes, and a busy machine may cause an election at any time.
    private async Task LeadAsync()
    {
        if (await cluster.LeaderAsync() != _leader)
            await cluster.ClientAsync("transfer-leader", _leader.Name);
    }
}
