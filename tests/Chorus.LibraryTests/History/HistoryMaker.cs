using Chorus.Common.History;

namespace Chorus.Tests.History;

/// <summary>Writes down the history of one key.</summary>
internal sealed class HistoryMaker
{
    private readonly List<HistoryOperation> _operations = [];

    public IReadOnlyList<HistoryOperation> Operations => _operations;

    public Linearizability Verdict => LinearizabilityChecker.Judge(_operations);

    public HistoryMaker Write(long from, long until, string? value) => Add(new HistoryOperation
    {
        Process = $"{_operations.Count}",
        Key = "k",
        Action = HistoryAction.Write,
        Value = value,
        CalledAt = from,
        ReturnedAt = until,
        Outcome = until == long.MaxValue ? HistoryOutcome.Unknown : HistoryOutcome.Done,
    });

    public HistoryMaker Read(long from, long until, string? value) => Add(new HistoryOperation
    {
        Process = $"{_operations.Count}",
        Key = "k",
        Action = HistoryAction.Read,
        CalledAt = from,
        ReturnedAt = until,
        Outcome = HistoryOutcome.Done,
        HasResult = true,
        Result = value,
    });

    public HistoryMaker Delete(long from, long until, bool? held) => Add(new HistoryOperation
    {
        Process = $"{_operations.Count}",
        Key = "k",
        Action = HistoryAction.Delete,
        CalledAt = from,
        ReturnedAt = until,
        Outcome = until == long.MaxValue ? HistoryOutcome.Unknown : HistoryOutcome.Done,
        Held = held,
    });

    public HistoryMaker Add(HistoryOperation operation)
    {
        _operations.Add(operation);
        return this;
    }

    public void ReplaceLast(Func<HistoryOperation, HistoryOperation> change) =>
        _operations[^1] = change(_operations[^1]);
}
