using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// The commands for topics that this node has appended as leader, and that the applied state may not show yet. Used by
/// the loop's thread.
/// </summary>
internal sealed class PendingTopicWrites
{
    private readonly Queue<(LogIndex Index, int Bytes)> _writes = [];
    private readonly List<(LogIndex Index, byte[] Topic)> _settings = [];
    private Term _term;

    /// <summary>Notes a command that was appended.</summary>
    public void Add(Term term, LogIndex index, ReadOnlySpan<byte> command)
    {
        Forget(term, LogIndex.Zero);
        _writes.Enqueue((index, command.Length));
        if (new StoreCommand(command) is var read && TopicCommand.ChangesRetention(read))
            _settings.Add((index, read.Key.ToArray()));
    }

    /// <summary>Forgets the commands up to an index, and those of earlier terms.</summary>
    public void Forget(Term term, LogIndex applied)
    {
        if (term != _term)
        {
            _term = term;
            _writes.Clear();
            _settings.Clear();
        }
        while (_writes.TryPeek(out (LogIndex Index, int) first) && first.Index <= applied)
            _writes.Dequeue();
        while (_settings is [var oldest, ..] && oldest.Index <= applied)
            _settings.RemoveAt(0);
    }

    /// <summary>The length of the commands of a term that follow an index.</summary>
    public long BytesAfter(Term term, LogIndex applied) =>
        term == _term ? _writes.Where(write => write.Index > applied).Sum(write => (long)write.Bytes) : 0;

    /// <summary>Whether a command is for a topic whose settings may have changed since <see cref="Forget"/>.</summary>
    public bool Outdates(byte[] command) => _settings.Exists(
        one => new StoreCommand(command) is { Part: StorePart.Topics } due && due.Key.SequenceEqual(one.Topic));
}
