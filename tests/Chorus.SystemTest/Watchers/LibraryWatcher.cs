using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;

namespace Chorus.SystemTest;

/// <summary><see cref="KeyChangeLog"/>, and with it the <see cref="LogSubscription"/> that it reads.</summary>
internal sealed class LibraryWatcher(Run run, Cluster cluster, Store store, string name) : Watcher(run, store, name)
{
    private readonly KeyChangeLog _log = new(cluster.Servers) { Keys = cluster.Options.Keys };
    private FeedCursor? _cursor;

    protected override async Task FollowOnceAsync(CancellationToken stop)
    {
        try
        {
            await foreach (KeyChange change in _log.ReadAsync(_cursor, stop))
            {
                string key = Text(change.Key);
                Mirror.Change(key, change.IsDelete ? null : Text(change.Value));
                _cursor = change.Cursor;
            }
        }
        catch (HistoryGapException gap)
        {
            await TakeStateAsync(gap, stop);
        }
        catch (ChangesUnavailableException outage)
        {
            if (outage.Gap is { } gap)
                await TakeStateAsync(gap, stop);
        }
        catch (UnknownOutcomeException unknown)
        {
            Mirror.Doubt(Text(unknown.Change.Key));
            _cursor = unknown.Change.Cursor;
        }
        catch (WrongClusterException other)
        {
            ToldOfAnotherLog(other.Message);
            _cursor = null;
        }
    }

    private async Task TakeStateAsync(HistoryGapException gap, CancellationToken stop)
    {
        try
        {
            using KeySnapshot state = await _log.ReadStateAsync(gap, stop);
            Mirror.Reset(state.ReadAll().Select(entry => (Text(entry.Key), Text(entry.Value))));
            _cursor = state.Cursor;
        }
        catch (Exception error) when (error is IOException or ChangesUnavailableException)
        {
            // The source died. The next attempt finds the same gap.
        }
    }

    private static string Text(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);
}
