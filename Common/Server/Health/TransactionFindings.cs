using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>The rules by which a leader examines Kafka's transactions.</summary>
internal static class TransactionFindings
{
    private const ulong OpenSecondsMax = 300;
    private const ulong RememberedSeconds = 3_600;

    public static IEnumerable<Finding> Of(TransactionSummary summary)
    {
        if (summary.OldestOpen is { AgeSeconds: >= OpenSecondsMax } oldest)
        {
            yield return FindingCatalogue.TransactionOld.Of(
                $"{NameOf(oldest)} has been open for {oldest.AgeSeconds / 60} minutes",
                "Check its producer. If that is gone, the transaction ends at its timeout, or when a producer starts "
                + "with the same transactional.id");
        }
        if (summary.LastTimeout is { AgeSeconds: < RememberedSeconds } timeout)
        {
            yield return FindingCatalogue.TransactionTimedOut.Of(
                $"within the last hour, {NameOf(timeout)} has timed out",
                "This is expected if its producer has crashed. Otherwise commit sooner, or raise "
                + "transaction.timeout.ms");
        }
        if (summary.LastRefusal is { AgeSeconds: < RememberedSeconds } refusal)
        {
            yield return FindingCatalogue.TransactionTooLarge.Of(
                $"within the last hour, {NameOf(refusal)} was refused: {refusal.Cause}",
                "Let the largest transactions commit more often, or raise the limit; for memory, that is -maxmemory or "
                + "-kafka-transaction-memory. Client transactions lists the open ones");
        }
    }

    private static string NameOf(TransactionSummary.Types.Event about) =>
        $"a Kafka transaction of transactional.id '{about.TransactionalId}'";
}
