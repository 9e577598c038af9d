using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Import;

/// <summary>
/// Consecutive entries of a dump for one key. Those that gather while an earlier write of that key is under way are
/// sent as one edit, so that a frequent key does not cost a round trip for each entry.
/// </summary>
internal sealed class KeyWrites
{
    // An entry that would exceed this is sent later.
    private const int BytesMax = 256 << 10;

    private readonly List<KeyEdit> _edits;
    private readonly List<ClientResult> _results = [];
    private int _bytes;
    private bool _isSent;

    /// <summary>Sends an entry as soon as the earlier ones for its key have been set.</summary>
    public KeyWrites(ClusterAccess cluster, KeyEdit first, KeyWrites? earlier)
    {
        _edits = [first];
        _bytes = LengthOf(first);
        Request = SendAsync(cluster, earlier);
    }

    /// <summary>Ends when the results are known.</summary>
    public Task Request { get; }

    private bool HasSetAll => _results.Count == _edits.Count && _results[^1].IsSuccess;

    /// <summary>The bytes of an entry's key and value.</summary>
    public static int LengthOf(KeyEdit edit) => edit.Key.Length + edit.Value.Length;

    /// <summary>Adds the next entry for the key, and returns its number; null if it must be sent later.</summary>
    public int? TryAdd(KeyEdit edit)
    {
        lock (_edits)
        {
            if (_isSent || _edits.Count == KvEditView.StepsMax || _bytes + LengthOf(edit) > BytesMax)
                return null;
            _bytes += LengthOf(edit);
            _edits.Add(edit);
            return _edits.Count - 1;
        }
    }

    /// <summary>The result of an entry, once <see cref="Request"/> has ended; null if it was not sent.</summary>
    public ClientResult? ResultOf(int number) => number < _results.Count ? _results[number] : null;

    private async Task SendAsync(ClusterAccess cluster, KeyWrites? earlier)
    {
        if (earlier is not null)
            await earlier.Request.ConfigureAwait(false);
        lock (_edits)
            _isSent = true;
        // The import ends there. A write whose outcome is unknown could also still replace these.
        if (earlier is { HasSetAll: false })
            return;
        if (_edits.Count > 1 && await cluster.EditAsync(_edits).ConfigureAwait(false) is { IsRefused: false } result)
        {
            _results.AddRange(Enumerable.Repeat(result, _edits.Count));
            return;
        }
        foreach (KeyEdit edit in _edits)
        {
            // A plain set works with every store and version.
            _results.Add(await (edit is { Flags: 0, Expires: null, Lifetime: null }
                ? cluster.SetAsync(edit.Key, edit.Value)
                : cluster.EditAsync(edit)).ConfigureAwait(false));
            if (!_results[^1].IsSuccess)
                return;
        }
    }
}
