using System.Buffers;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>A copy of a cluster's state at one index, in memory, for <c>export -consistent</c>.</summary>
/// <param name="Store">Keys and values.</param>
/// <param name="Index">The index of the log whose state it is.</param>
internal sealed record SnapshotExport(KvStateMachine Store, ulong Index)
{
    /// <summary>Makes it from a backup in a temporary directory, which is removed again.</summary>
    /// <param name="sources">Transfer addresses, which a replica has just named.</param>
    /// <param name="stop">Ends it early.</param>
    public static SnapshotExport Fetch(IReadOnlyList<HostEndpoint> sources, CancellationToken stop)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("chorus-export-");
        try
        {
            using var zeroMq = new ZmqContext();
            var options = new BackupOptions { Sources = sources, Directory = folder.FullName, IsClusterUp = true };
            BackupResult backup = new BackupRun(options, stop).Run(zeroMq);
            if (backup.State.Store.Shards.Table is { ServesAll: false })
            {
                throw ChorusException.Failed(
                    "refused", "the groups of a sharded store have no common point in time",
                    "Export without -consistent, or use Client backup");
            }
            return backup.IsEqual is not false
                ? new SnapshotExport(backup.State.Store, backup.Last.Value)
                : throw new ChorusException(
                    ExitCodes.CheckFailed, "divergence",
                    $"the copied state has digest {backup.Digest}, the replicas' has {backup.Comparison.Digest}",
                    "Keep the replicas' data for analysis, and report it");
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    /// <summary>Queries of the copy. What has expired by now is left out.</summary>
    public KeyQueries Queries()
    {
        long nowMicros = new SystemClock().UnixMicros;
        return new KeyQueries(
            query =>
            {
                var response = new ArrayBufferWriter<byte>();
                Code code = Store.QueryAt(nowMicros, query, response, out string message);
                return new ValueTask<ClientResult>(new ClientResult(code, response.WrittenMemory, Index, message, ""));
            },
            failure => Answer.Explain(failure));
    }
}
