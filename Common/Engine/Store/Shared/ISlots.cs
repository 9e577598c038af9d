using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>All that the other parts know of sharding. A store that is not sharded serves every slot.</summary>
internal interface ISlots
{
    /// <summary>Whether the group was restored or replaced, and so takes no commands for its slots.</summary>
    bool IsUnbound { get; }

    /// <summary>Whether the cluster is a group of a sharded store.</summary>
    bool IsSharded { get; }

    /// <summary>Whether a slot is read and written here.</summary>
    bool Serves(int slot);

    /// <summary>Whether a slot is moving to another group.</summary>
    bool IsLeaving(int slot);

    /// <summary>The route that a command needs for a slot that is served here.</summary>
    RouteStamp RouteOf(int slot);
}
