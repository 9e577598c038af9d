using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Whether a process may append writes of keys: not before it has asked the other groups if a rebind has replaced its
/// cluster while it was down. The sentry sets it, and the gate reads it.
/// </summary>
internal sealed class ShardPermit
{
    private volatile ShardLayout? _checked;
    private volatile bool _isReplaced;
    private bool _wasGiven;

    /// <summary>Whether another group has shown that this cluster was replaced. Any thread.</summary>
    public bool IsReplaced
    {
        get => _isReplaced;
        set => _isReplaced = value;
    }

    /// <summary>The groups of a map have answered, or have had their time. Any thread.</summary>
    public void NoteChecked(ShardLayout layout) => _checked = layout;

    /// <summary>Whether all other groups of a table were asked. Any thread.</summary>
    /// <remarks>A starting replica passes through old maps, so one check is not enough.</remarks>
    public bool Covers(ShardTable? table) => table is not { State.Unbound: false, Self: { } self }
        || table.Layout.Present.All(group => group == self || _checked?.Find(group.ClusterId) is not null);

    /// <summary>Whether writes may be appended; a group that joins later holds none up. The loop's thread.</summary>
    /// <param name="table">The table of a leader that has applied all entries of earlier terms.</param>
    public bool Allows(ShardTable? table) => !_isReplaced && (_wasGiven = _wasGiven || Covers(table));
}
