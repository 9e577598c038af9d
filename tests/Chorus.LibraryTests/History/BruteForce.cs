using System.Globalization;
using Chorus.Common.History;

namespace Chorus.Tests.History;

/// <summary>Tries every order of a few operations, with none of the shortcuts of the checker.</summary>
internal static class BruteForce
{
    public static bool IsLinearizable(IReadOnlyList<HistoryOperation> history) => Try(
        [.. history.Where(one => one.Outcome == HistoryOutcome.Done
            || (one.Outcome == HistoryOutcome.Unknown && one.Action != HistoryAction.Read))],
        null);

    private static bool Try(List<HistoryOperation> rest, string? value)
    {
        if (rest.TrueForAll(one => one.Outcome == HistoryOutcome.Unknown))
            return true;
        foreach (HistoryOperation next in rest)
        {
            bool isTooEarly = rest.Exists(
                other => other.Outcome == HistoryOutcome.Done && other.ReturnedAt < next.CalledAt);
            if (!isTooEarly && Happens(next, value, out string? after)
                && Try(rest.FindAll(one => !ReferenceEquals(one, next)), after))
                return true;
        }
        return false;
    }

    private static bool Happens(HistoryOperation operation, string? value, out string? after)
    {
        bool isAnswered = operation.Outcome == HistoryOutcome.Done;
        after = value;
        switch (operation.Action)
        {
            case HistoryAction.Read:
                return operation.Result == value;
            case HistoryAction.Write:
                after = operation.Value;
                return true;
            case HistoryAction.Delete:
                after = null;
                return !isAnswered || operation.Held is null || operation.Held == (value is not null);
            case HistoryAction.CompareAndSet:
                bool holds = value == operation.Expected;
                if (holds)
                    after = operation.Value;
                return !isAnswered || (operation.Held != false
                    ? holds
                    : !holds && (!operation.HasResult || operation.Result == value));
            case HistoryAction.Increment:
                long sum = long.Parse(value ?? "0", CultureInfo.InvariantCulture)
                    + long.Parse(operation.Value!, CultureInfo.InvariantCulture);
                after = sum.ToString(CultureInfo.InvariantCulture);
                return !isAnswered || !operation.HasResult || operation.Result == after;
            default:
                after = value + operation.Value;
                return true;
        }
    }
}
