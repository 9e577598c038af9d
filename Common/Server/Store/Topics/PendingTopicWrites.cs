using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// The changes of retention that this node has appended as leader, and that the applied state may not show yet. Used by
/// the loop's thread.
/// </summary>
internal sealed class PendingTopicWrites
{
    private readonly List<(LogIndex Index, byte[] Topic)> _settings = [];
    private Term _term;

    /// <summary>Notes a command that was appended.</summary>
    public void Add(Term term, LogIndex index, ReadOnlySpan<byte> command)
    {
        Forget(term, LogIndex.Zero);
        if (new StoreCommand(command) is var read && TopicCommand.ChangesRetention(read))
            _settings.Add((index, read.Key.ToArray()));
    }

    /// <summary>Forgets the commands up to an index, and those of earlier terms.</summary>
    public void Forget(Term term, LogIndex applied)
    {
        if (term != _term)
        {
            _term = term;
            _settings.Clear();
        }
        while (_settings is [var oldest, ..] && oldest.Index <= applied)
            _settings.RemoveAt(0);
    }

    /// <summary>Whether a command is for a topic whose settings may have changed since <see cref="Forget"/>.</summary>
    public bool Outdates(byte[] command) => _settings.Exists(
        one => new StoreCommand(command) is { Part: StorePart.Topics } due && due.Key.SequenceEqual(one.Topic));
}
