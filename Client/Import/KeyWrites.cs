using Chorus.Client.Commands;
using Chorus.Common.Client;

namespace Chorus.Client.Import;

/// <summary>
/// Consecutive entries of a dump for one key. Of those that gather while an earlier write of that key is under way,
/// only the last is sent, so that a frequent key does not cost a round trip for each entry.
/// </summary>
/// <remarks>
/// One edit with all of them would give several values of a key one version, which watchers cannot tell apart.
/// </remarks>
internal sealed class KeyWrites
{
    private readonly List<KeyEdit> _edits;
    private readonly List<ClientResult> _results = [];
    private bool _isSent;

    /// <summary>Sends an entry as soon as the earlier ones for its key have been set.</summary>
    public KeyWrites(ClusterAccess cluster, KeyEdit first, KeyWrites? earlier)
    {
        _edits = [first];
        Request = SendAsync(cluster, earlier);
    }

    /// <summary>Ends when the results are known.</summary>
    public Task Request { get; }

    private bool HasSetAll => _results.Count == _edits.Count && _results[^1].IsSuccess;

    /// <summary>Adds the next entry for the key, and returns its number; null if the write has begun.</summary>
    public int? TryAdd(KeyEdit edit)
    {
        lock (_edits)
        {
            if (_isSent)
                return null;
            _edits.Add(edit);
            return _edits.Count - 1;
        }
    }

    /// <summary>The result of an entry, once <see cref="Request"/> has ended; null if it was not sent.</summary>
    public ClientResult? ResultOf(int number) => number < _results.Count ? _results[number] : null;

    // A plain set works with every store and version.
    private static ValueTask<ClientResult> SetAsync(ClusterAccess cluster, KeyEdit edit) =>
        edit is { Flags: 0, Expires: null, Lifetime: null }
            ? cluster.SetAsync(edit.Key, edit.Value)
            : cluster.EditAsync(edit);

    private async Task SendAsync(ClusterAccess cluster, KeyWrites? earlier)
    {
        if (earlier is not null)
            await earlier.Request.ConfigureAwait(false);
        lock (_edits)
            _isSent = true;
        // The import ends there. A write whose outcome is unknown could also still replace these.
        if (earlier is { HasSetAll: false })
            return;
        ClientResult last = await SetAsync(cluster, _edits[^1]).ConfigureAwait(false);
        if (!last.IsRefused)
        {
            _results.AddRange(Enumerable.Repeat(last, _edits.Count));
            return;
        }
        // The entries before the first one that is refused must stay.
        foreach (KeyEdit edit in _edits.SkipLast(1))
        {
            _results.Add(await SetAsync(cluster, edit).ConfigureAwait(false));
            if (!_results[^1].IsSuccess)
                return;
        }
        _results.Add(last);
    }
}
