using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>Finds the commands of a range that lead to the same state as the whole range.</summary>
/// <remarks>
/// A key needs the last command that replaces it whatever it held, and the relative commands after that one. The
/// commands of topics, Kafka's groups and versions are all needed, but they neither read nor change a key.
/// </remarks>
/// <param name="indexes">An empty set, which gets the indexes of those commands.</param>
internal sealed class DecidingCommands(IndexSet indexes)
{
    // What an entry of a dictionary of two numbers takes, twice: when it grows, the old one is still there.
    private const int LinkBytes = 2 * 32;

    // The newest command of each key that a later one may still make needless; 0 if there is none.
    private readonly KeyTable _newest = new();

    // From a relative command to the one before it on the same key.
    private readonly Dictionary<ulong, ulong> _before = [];
    private bool _countsVersions;
    private bool _keepsAll;

    /// <summary>The memory that it takes, without the set.</summary>
    public long HeldBytes => _newest.HeldBytes + (_before.Capacity * (long)LinkBytes);

    /// <summary>Takes the next command of the range.</summary>
    public void Add(in RecordHeader header, ReadOnlySpan<byte> bytes)
    {
        var command = new StoreCommand(bytes);
        _keepsAll |= EndsCompaction(header, command);
        if (!_keepsAll && ChangesNothing(command))
            return;
        indexes.Add(header.Index);
        if (_keepsAll || command.Part != StorePart.Keys)
            return;
        if (command.Operation == KvCommand.Types.Operation.Edit && MustKeepEdit(command))
            KeepInputsOf(bytes);
        else
            NoteWrite(header.Index, command.View);
    }

    // In a sharded store a write can be refused for its route, and the steps of a move read and replace whole slots.
    // What an unknown command reads is not known.
    private static bool EndsCompaction(in RecordHeader header, in StoreCommand command) =>
        command.Part == StorePart.Shards
        || command.Route.Group != 0
        || header.CommandVersion > CommandVersions.Newest
        || (command.Part == StorePart.None && header.CommandVersion > 0);

    private static bool ChangesNothing(in StoreCommand command) =>
        command.Part == StorePart.None || (command.Part == StorePart.Keys && !command.View.IsWrite);

    // An edit with several steps also changes what a later write of its first key does not replace. The first edit
    // that is applied gives all older values their version. A transaction may fail in its topics before it gets that
    // far, so it does not count as the first.
    private bool MustKeepEdit(in StoreCommand edit)
    {
        if (edit.IsTransaction)
            return true;
        bool isFirst = !_countsVersions;
        _countsVersions = true;
        return isFirst || KvEditReader.HasMore(edit.Bytes);
    }

    // The conditions of an edit that stays must find what they found, even if their keys are replaced later.
    private void KeepInputsOf(ReadOnlySpan<byte> edit)
    {
        for (var steps = new KvEditReader(edit); steps.Read();)
        {
            if (steps.Step.HasCondition)
                _newest.Set(steps.Step.Key, 0);
        }
    }

    private void NoteWrite(LogIndex index, in KvCommandView write)
    {
        ulong previous = _newest.Set(write.Key, index.Value);
        if (previous == 0)
            return;
        if (write.IsRelative)
            _before.Add(index.Value, previous);
        else
            Drop(previous);
    }

    // Drops a command that was replaced, with all that it has built on.
    private void Drop(ulong index)
    {
        do
            indexes.Remove(new LogIndex(index));
        while (_before.Remove(index, out index));
    }
}
