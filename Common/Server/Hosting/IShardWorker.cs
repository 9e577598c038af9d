using Chorus.Common.KeyValue;

namespace Chorus.Common.Hosting;

/// <summary>A job of sharding that runs beside the loop, depending on the replica's table and role.</summary>
internal interface IShardWorker : IDisposable
{
    /// <summary>Starts or stops the job, without blocking. The loop calls it in every round.</summary>
    /// <param name="table">The replica's table; null if it is not sharded, or is stopping.</param>
    /// <param name="isLeader">Whether the replica leads its group.</param>
    void Update(ShardTable? table, bool isLeader);
}
