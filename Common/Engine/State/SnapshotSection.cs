namespace Chorus.Common.Snapshots;

/// <summary>What a piece of a snapshot belongs to. Sections come in any order and may be left out.</summary>
public enum SnapshotSection : byte
{
    /// <summary>The state machine's; what is in a piece, it alone knows.</summary>
    State = 1,

    /// <summary>
    /// Sessions of clients: opaque here, but that their format stands in the first four bytes (<see
    /// cref="SnapshotReader.SessionsFormat"/>).
    /// </summary>
    Sessions = 2,

    /// <summary>
    /// A store whose keys have versions. This and the sections up to <see cref="Version8"/> are only read.
    /// </summary>
    Versions = 3,

    /// <summary>As <see cref="Versions"/>, of a group of a sharded store.</summary>
    Shards = 4,

    /// <summary>As <see cref="Shards"/>, of a cluster that has had topics, sharded or not.</summary>
    Topics = 5,

    /// <summary>As <see cref="Topics"/>, with the retention of command version 4.</summary>
    Retention = 6,

    /// <summary>As <see cref="Retention"/>, with the members of Kafka's consumer groups.</summary>
    Kafka = 7,

    /// <summary>
    /// As <see cref="Kafka"/>, of a store that has switched command version 5 on. The sections from here to 127 store
    /// keys and shards in the same way, so programs that need only those read them all.
    /// </summary>
    Version5 = 8,

    /// <summary>As <see cref="Version5"/>, with command version 6.</summary>
    Version6 = 9,

    /// <summary>As <see cref="Version6"/>, with command version 7.</summary>
    Version7 = 10,

    /// <summary>As <see cref="Version7"/>, with command version 8.</summary>
    Version8 = 11,

    /// <summary>As <see cref="Version8"/>, of any store up to command version 9.</summary>
    Version9 = 12,

    /// <summary>As <see cref="Version9"/>, with command version 10.</summary>
    Version10 = 13,

    /// <summary>As <see cref="Version10"/>, with command version 11.</summary>
    Version11 = 14,

    /// <summary>The footer, always the last piece.</summary>
    End = 255,
}
