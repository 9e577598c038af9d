namespace Chorus.Common.KeyValue;

/// <summary>A state machine that may be able to serve as a group of a sharded store.</summary>
internal interface IShardedState
{
    /// <summary>The part of its state that concerns sharding; null if it cannot be sharded.</summary>
    ShardMachine? Shards { get; }
}
