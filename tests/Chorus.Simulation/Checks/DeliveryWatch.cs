using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Simulation.Checks;

/// <summary>
/// An application that stores its position with its data, as the library asks: it must get each committed record once,
/// in order, over all its lives, or be told which ones it has missed.
/// </summary>
/// <param name="subscriber">Its name.</param>
/// <param name="committed">What was committed.</param>
/// <param name="changes">What it makes of the changes of keys.</param>
/// <param name="hasRoom">Whether it takes anything at the moment.</param>
internal sealed class DeliveryWatch(string subscriber, CommittedLog committed, ChangesWatch changes, Func<bool> hasRoom)
    : ILogSink
{
    // After a gap, the changes of keys no longer add up to the state.
    private bool _hasSkipped;

    /// <summary>What it has stored: the header of the last record.</summary>
    public RecordHeader Position { get; private set; }

    public bool HasRoom(long bytes) => hasRoom();

    /// <summary>The application accepts a gap, which must begin exactly at its position.</summary>
    public void Skip(FollowerGap gap)
    {
        if (gap.LostFrom != Position.Index.Next)
            throw new Violation("a subscriber is told of each gap", $"{subscriber} at {Position.Index} hears of {gap}");
        LogIndex lastLost = gap.KeptFrom.Previous;
        LogEntry entry = committed.At(lastLost.Value);
        Position = Position with { Index = lastLost, Term = new Term(entry.Term), Chain = entry.Chain };
        _hasSkipped = true;
    }

    public void Append(ReadOnlySpan<byte> records, in RecordHeader last)
    {
        var reader = new RecordReader(records, Position.Index.Next, verify: true);
        while (reader.Read())
        {
            LogEntry entry = new(reader.Header.Term.Value, reader.Header.Chain);
            if (committed.At(reader.Header.Index.Value) != entry)
            {
                throw new Violation("a subscriber gets what was committed",
                    $"{subscriber} gets another record {reader.Header.Index} of term {entry.Term} than was committed");
            }
            Position = reader.Header;
            if (!_hasSkipped)
                changes.Take(reader.Header, reader.Payload);
        }
        if (reader.Error is { } error)
            throw new Violation("a subscriber gets each record once", $"{subscriber} behind {Position.Index}: {error}");
        if (Position != last)
            throw new Violation("a subscriber gets each record once", $"{subscriber} is told of another last record");
    }
}
