using Chorus.Common.KeyValue;
using Chorus.Common.Log;

namespace Chorus.Common.Store;

/// <summary>
/// Flushes the message files, and keeps the list of what is durable (<see cref="HeldFile"/>). Each file is a job of its
/// own, so writes and reads of other files go on while thousands are flushed.
/// </summary>
internal sealed class MessageFlush(Guid clusterId, IStorage storage, UnsyncedFiles files, TopicDisk disk)
{
    private List<Action> _waiting = [];
    private List<Action> _running = [];
    private bool _isWanted;

    // What the flush under way will list; null: there is none.
    private Dictionary<ExtentKey, int>? _listing;
    private bool _isListDeleted;
    private bool _mustDeleteList;

    /// <summary>Asks for a flush that begins after this call, and calls back at its end.</summary>
    public void After(Action done)
    {
        _waiting.Add(done);
        _isWanted = true;
    }

    /// <summary>
    /// An extent is damaged, and no later start may trust it. The list is deleted at once, which needs no disk space,
    /// and written again by the next flush.
    /// </summary>
    public void Forget(ExtentKey key)
    {
        _listing?.Remove(key);
        _mustDeleteList |= !_isListDeleted;
        _isWanted = true;
    }

    /// <summary>Once a round. If it returns true, call <see cref="Run"/> when all that is held was written.</summary>
    /// <param name="held">How much of each extent is here.</param>
    public bool TryBegin(Dictionary<ExtentKey, int> held)
    {
        if (_mustDeleteList)
            DeleteList();
        if (!_isWanted || _listing is not null)
            return false;
        (_running, _waiting, _listing, _isWanted) = (_waiting, [], new(held), false);
        return true;
    }

    /// <summary>Flushes.</summary>
    public void Run() => disk.Run(files.BeginSync, _ => SyncNext());

    private void SyncNext()
    {
        bool hasMore = true;
        disk.Run(() => hasMore = files.ContinueSync(), _ => (hasMore ? SyncNext : (Action)SaveList)());
    }

    // Without room the older list stays. It names less, so a start only has more to verify.
    private void SaveList()
    {
        byte[] content = HeldFile.Encode(clusterId, _listing!);
        _isListDeleted = false;
        disk.Run(() => HeldFile.Save(storage, content), _ =>
        {
            _listing = null;
            _running.ForEach(done => done());
        });
    }

    private void DeleteList()
    {
        (_mustDeleteList, _isListDeleted) = (false, true);
        disk.Run(() => HeldFile.Delete(storage), hasRoom => _isListDeleted &= hasRoom);
    }
}
