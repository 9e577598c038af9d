using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// One kind of replicated state in a store: its keys, its topics or its shards. A part gets only its own commands, and
/// only those whose route was checked. Used by the thread that applies, unless a member says otherwise.
/// </summary>
internal interface IStorePart
{
    /// <summary>The sum of <see cref="KvDigest.OfEntry"/>, without a key, over its records; 0 while unused.</summary>
    ulong Digest { get; }

    /// <summary>The memory that counts against the quota; 0 for a part with a fixed limit. Any thread.</summary>
    long UsedBytes => 0;

    /// <summary>
    /// What it keeps in slots and cannot hand to another group. Those slots do not move. They are checked when a move
    /// begins, so the part must create nothing in a slot that <see cref="ISlots.IsLeaving"/>.
    /// </summary>
    IEnumerable<SlotPin> Pins { get; }

    /// <summary>See <see cref="Replica.IStateMachine.Validate"/>. Any thread.</summary>
    Code Validate(in StoreCommand command, out string message);

    /// <summary>The most that a valid command adds to the store's memory.</summary>
    /// <param name="command">The command.</param>
    /// <param name="looksUp">Whether the state may be consulted. If not, any thread may call.</param>
    long GrowthBytes(in StoreCommand command, bool looksUp) => 0;

    /// <summary>See <see cref="Replica.IStateMachine.Apply"/>.</summary>
    Code Apply(LogIndex index, long timeMicros, in StoreCommand command, IBufferWriter<byte> response);

    /// <summary>See <see cref="Replica.IStateMachine.Query"/>.</summary>
    Code Query(in StoreCommand query, IBufferWriter<byte> response, out string message);

    /// <summary>Adds the commands that a leader should write because time has passed.</summary>
    void AddDue(long timeMicros, List<byte[]> commands);

    /// <summary>Adds its present state to a snapshot; nothing while it is unused.</summary>
    void Save(StoreSnapshot snapshot);

    /// <summary>The state was read from a backup, and begins another cluster, with other indexes and clients.</summary>
    /// <param name="last">The last index that was applied in the old one.</param>
    /// <param name="timeMicros">The time of the restore.</param>
    void BeginNewCluster(LogIndex last, long timeMicros)
    {
    }

    /// <summary>Forgets everything, before a snapshot is loaded.</summary>
    void Clear();

    /// <summary>Loads one record that <see cref="Save"/> has added; false if it is malformed.</summary>
    bool TryLoad(ReadOnlySpan<byte> record);
}

/// <summary>Something that keeps a slot at its group.</summary>
/// <param name="Slot">The slot.</param>
/// <param name="Noun">What it is, such as "topic".</param>
/// <param name="Name">Its name.</param>
internal sealed record SlotPin(int Slot, string Noun, string Name)
{
    /// <summary>In place of a slot: it may concern any, so the store cannot be sharded meanwhile.</summary>
    public const int AllSlots = -1;
}
