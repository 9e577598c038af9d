using System.Buffers;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>A copy of a DiskStorage's state at one index, in memory. Its replicas cannot list their keys.</summary>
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

    /// <summary>The keys with a prefix, in their order.</summary>
    public IAsyncEnumerable<KvEntry> ScanAsync(byte[] prefix)
    {
        var queries = new KeyQueries(
            query =>
            {
                var response = new ArrayBufferWriter<byte>();
                Code code = Store.Query(query, response, out string message);
                return new ValueTask<ClientResult>(new ClientResult(code, response.WrittenMemory, Index, message, ""));
            },
            failure => Answer.Explain(failure));
        return queries.ScanAsync(prefix, keysOnly: false);
    }
}
