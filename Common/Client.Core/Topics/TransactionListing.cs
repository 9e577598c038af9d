using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Lists Kafka's transactional ids, for the shell and the Kafka port.</summary>
internal static class TransactionListing
{
    /// <summary>The ids with a prefix, sorted.</summary>
    /// <param name="client">The way to the store.</param>
    /// <param name="prefix">May be empty.</param>
    /// <param name="withIdle">Whether ids without an open transaction are wanted too.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public static async Task<List<TransactionDescription>> ReadAsync(
        ICommandClient client, string prefix, bool withIdle, CancellationToken cancellation)
    {
        List<TransactionDescription> all = [];
        var query = new TransactionListQuery { WithIdle = withIdle };
        while (true)
        {
            ClientResult result =
                await client.ReadAsync(TransactionRules.List(prefix, query), cancellation).ConfigureAwait(false);
            TransactionList page = TransactionList.Parser.ParseFrom(result.EnsureAnswered().Payload.Span);
            all.AddRange(page.Transactions);
            if (!page.HasMore)
                return all;
            query.After = all[^1].TransactionalId;
        }
    }
}
