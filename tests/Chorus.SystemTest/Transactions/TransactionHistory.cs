using System.Collections.Concurrent;

namespace Chorus.SystemTest;

/// <summary>What a writer knows of its transaction.</summary>
internal enum TransactionOutcome
{
    /// <summary>It has not asked for the commit.</summary>
    Uncommitted,

    /// <summary>It has asked, and got no clear response.</summary>
    InDoubt,

    Committed,
}

/// <summary>The ways in which transactions can go wrong.</summary>
internal enum Anomaly
{
    AbortedRead,
    LostWrite,
    TornTransaction,
    Duplicate,
}

/// <summary>The transactions of some writers, against which it checks what a reader has got. Thread-safe.</summary>
internal sealed class TransactionHistory
{
    private readonly ConcurrentDictionary<string, (int Count, TransactionOutcome Outcome)> _transactions = [];
    private int _last;

    /// <summary>The values of the messages of a new transaction.</summary>
    public string[] Begin(int count)
    {
        int number = Interlocked.Increment(ref _last);
        string[] values = [.. Enumerable.Range(0, count).Select(place => $"{number}/{place}")];
        Note(values, TransactionOutcome.Uncommitted);
        return values;
    }

    public void Note(string[] values, TransactionOutcome outcome) =>
        _transactions[TransactionOf(values[0])] = (values.Length, outcome);

    /// <summary>Whether a reader may get a message now.</summary>
    public bool MayBeRead(string value) =>
        _transactions[TransactionOf(value)].Outcome != TransactionOutcome.Uncommitted;

    /// <summary>Checks all messages of the topics, after the writers have ended.</summary>
    public IEnumerable<(Anomaly Anomaly, string Transaction)> Check(IEnumerable<string> values)
    {
        ILookup<string, string> read = values.ToLookup(TransactionOf);
        foreach ((string transaction, (int count, TransactionOutcome outcome)) in _transactions)
        {
            int distinct = read[transaction].Distinct().Count();
            if (distinct > 0 && outcome == TransactionOutcome.Uncommitted)
                yield return (Anomaly.AbortedRead, transaction);
            if (distinct == 0 && outcome == TransactionOutcome.Committed)
                yield return (Anomaly.LostWrite, transaction);
            if (distinct > 0 && distinct < count)
                yield return (Anomaly.TornTransaction, transaction);
            if (distinct < read[transaction].Count())
                yield return (Anomaly.Duplicate, transaction);
        }
    }

    private static string TransactionOf(string value) => value[..value.IndexOf('/')];
}
