namespace Chorus.Common.Client;

/// <summary>Adds locks to a store and its transactions.</summary>
public static class LockExtensions
{
    /// <summary>Names a lock or an election, without acquiring it.</summary>
    /// <param name="store">A <see cref="KeyValueStore"/>, such as the one that dependency injection provides.</param>
    /// <param name="name">The key that exists while the lock is held.</param>
    /// <param name="lease">How long the lock outlives a holder that has crashed: 1 s to a day. Default 15 s.</param>
    /// <param name="holder">What others see of this holder, such as its address. Default: host and process id.</param>
    /// <exception cref="ArgumentException">The store is a substitute, or the name or the lease is invalid.</exception>
    public static DistributedLock Lock(
        this IKeyValueStore store, string name, TimeSpan? lease = null, string? holder = null) => new(
        (store as KeyValueStore)?.Client ?? throw new ArgumentException(
            "locks need a KeyValueStore; in a test, create one from the Client of a ChorusTestCluster", nameof(store)),
        name, lease ?? DistributedLock.LeaseDefault, holder ?? $"{Environment.MachineName}:{Environment.ProcessId}");

    /// <summary>Requires that a lock is still held. In a sharded store its name needs the tag of the keys.</summary>
    public static KeyValueTransaction IfHeld(this KeyValueTransaction transaction, HeldLock held) =>
        transaction.IfVersion(held.Name, held.Version);
}
