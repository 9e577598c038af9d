using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Order by key from command version 11 on. The keys that offer a job stand in a line, and a key goes to its back when
/// it gets its first message and whenever it is served. This class decides the turns, pauses and parking, and writes
/// them to the queue's records. Its own fields follow from those.
/// </summary>
internal sealed class KeyTurns : KeyOrder
{
    private const int LongestListedMax = 10;
    private const int PausedListedMax = 100;

    // Keys without a record all have the turn 0.
    private static readonly Comparer<KeyWork> ByTurn =
        Comparer<KeyWork>.Create(static (one, other) => (one.Turn, one.Hash).CompareTo((other.Turn, other.Hash)));

    private readonly JobQueue _queue;

    // Invariant: each has jobs, except while one of them is between two states.
    private readonly Dictionary<ulong, KeyWork> _keys = new(MessageKeys.Comparer);
    private readonly SortedSet<KeyWork> _untried = new(ByTurn);
    private readonly SortedSet<KeyWork> _retries = new(ByTurn);
    private readonly SortedSet<KeyWork> _suspects = new(ByTurn);

    // The keys that have had a backlog since they last had no jobs, so that a listing need not look at all keys.
    private readonly HashSet<KeyWork> _backlogged = [];

    // The sum of KeyOffer.Count.
    private long _offeredCount;

    public KeyTurns(JobQueue queue)
        : base(queue.Topic)
    {
        _queue = queue;
        Load(queue);
        foreach (ParkedRun run in queue.Parked.Runs)
            NoteRun(run);
    }

    /// <summary>About how many keys wait for a worker.</summary>
    public int KeysInLine => _untried.Count + _retries.Count;

    /// <summary>Whether messages without a key wait because too many such jobs are open.</summary>
    public bool AreKeylessCrowded => Find(MessageKeys.None) is { IsAtLimit: true, WaitingCount: > 0 };

    /// <summary>The keys with the longest backlogs that have no label yet, each by one of its messages.</summary>
    public IEnumerable<JobPlace> Unlabeled =>
        Longest.Where(key => key.State is not { HasLabel: true }).Select(key => key.AnyPlace);

    private static int BacklogMin => ScaledLimits.Current.ListedBacklogMin;

    private IEnumerable<KeyWork> Longest => _backlogged.Where(key => key.JobCount >= BacklogMin)
        .OrderByDescending(key => (key.JobCount, key.Hash)).Take(LongestListedMax);

    /// <summary>How many jobs takes would get now. It is exact about whether there is one.</summary>
    public long CountOffered(bool withSuspects) => _offeredCount + (withSuspects ? _suspects.Count : 0);

    /// <summary>The key whose turn it is in a line; null if that is empty.</summary>
    public KeyWork? FirstIn(TurnLine line) => line switch
    {
        TurnLine.Untried => _untried.Min,
        TurnLine.Retries => _retries.Min,
        _ => _suspects.Min,
    };

    /// <summary>The jobs of a key; null if it has none.</summary>
    public KeyWork? Find(ulong keyHash) => _keys.GetValueOrDefault(keyHash);

    public override bool SharesKey(Job job) => Find(job.Info.KeyHash) is { IsOverLimit: true };

    /// <summary>Lets the next unread message of a partition wait, or parks it.</summary>
    public void Admit(uint partition, WaitingMessage message)
    {
        // Nothing may begin to wait behind a parked message, or it would overtake that.
        if (_queue.Parked.Find(partition, message.KeyHash) is { } run)
        {
            _queue.Parked.Extend(run, message.Offset);
            return;
        }
        int waiting = Join(message.KeyHash).WaitingIn(partition);
        if (waiting >= _queue.ShareOf(message.KeyHash))
        {
            NoteRun(_queue.Parked.Begin(partition, message, waiting));
            return;
        }
        _queue.Waiting.Add(partition, message);
        Add(partition, message);
    }

    /// <summary>A key is about to get a job. If that is its only one, it joins the line at the back.</summary>
    /// <remarks>At the front, keys that keep getting single jobs could keep those with a backlog waiting.</remarks>
    public KeyWork Join(ulong keyHash)
    {
        KeyWork key = FindOrAdd(keyHash);
        if (!key.HasJobs)
            MoveToBack(key);
        return key;
    }

    public void MoveToBack(KeyWork key) => SetTurn(key, _queue.NextTurn());

    /// <summary>For the key of a job that an operator retries.</summary>
    public void MoveToFront(ulong keyHash) => SetTurn(_keys[keyHash], turn: 0);

    public override void Add(uint partition, WaitingMessage message)
    {
        KeyWork key = FindOrAdd(message.KeyHash);
        key.AddWaiting(partition, message.Offset);
        Update(key);
    }

    /// <summary>A trim or a reset has removed a waiting message.</summary>
    public void Drop(uint partition, WaitingMessage message)
    {
        _keys[message.KeyHash].RemoveWaiting(partition, message.Offset);
        NoteLoss(message.KeyHash);
    }

    /// <summary>A run is new, begins later, or was removed.</summary>
    public void NoteRun(ParkedRun run)
    {
        FindOrAdd(run.Info.KeyHash).SetParked(run.Info.Partition, run.IsRemoved ? null : run);
        NoteLoss(run.Info.KeyHash);
    }

    /// <summary>A key may have lost its last job. It is then forgotten, unless it is paused.</summary>
    public void NoteLoss(ulong keyHash)
    {
        if (Find(keyHash) is { } key)
        {
            Update(key);
            if (key.HasJobs)
                return;
            _keys.Remove(keyHash);
            _backlogged.Remove(key);
        }
        if (_queue.KeyStates.Find(keyHash) is { IsPaused: false } idle)
            _queue.KeyStates.Remove(idle);
    }

    /// <summary>Carries out a PAUSE_KEY or a RESUME_KEY.</summary>
    public void Pause(ReadOnlySpan<byte> name, bool pauses)
    {
        KeyState state = StateOf(name);
        state.Info.Paused = pauses;
        state.Info.Purging &= pauses;
        EndPauseChange(state);
    }

    /// <summary>Begins or ends the pause during a purge, which leaves that of an operator as it is.</summary>
    public void SetPurging(ReadOnlySpan<byte> name, bool isPurging)
    {
        KeyState state = StateOf(name);
        state.Info.Purging = isPurging;
        EndPauseChange(state);
    }

    /// <summary>The leader has read the beginning of a key.</summary>
    public void SetLabel(ulong keyHash, string label)
    {
        if (Find(keyHash) is not { } key)
            return;
        key.State ??= _queue.KeyStates.FindOrAdd(keyHash);
        key.State.Info.Label = label;
        _queue.KeyStates.EndChange(key.State);
    }

    public override KeyCounts Describe()
    {
        KeyCounts counts = base.Describe();
        counts.JobsPerKey = (uint)_queue.JobsPerKey;
        counts.PausedKeys = (uint)_queue.KeyStates.Paused.Count;
        counts.Paused.Add(_queue.KeyStates.Paused
            .OrderByDescending(state => (CountJobs(state), state.Info.KeyHash)).Take(PausedListedMax)
            .Select(state => BacklogOf(state, CountJobs(state))));
        // Until the leader has read its label, a key would pass for the empty one.
        counts.Longest.Add(
            Longest.Where(key => key.State is { HasLabel: true }).Select(key => BacklogOf(key.State!, key.JobCount)));
        return counts;

        long CountJobs(KeyState state) => Find(state.Info.KeyHash)?.JobCount ?? 0;
    }

    protected override void EnterKey(Job job)
    {
        KeyWork key = FindOrAdd(job.Info.KeyHash);
        key.AddJob(job);
        Update(key);
    }

    // The key is updated by the Enter or the NoteLoss that follows. Only its holder goes now: it may get a label.
    protected override void ExitKey(Job job)
    {
        KeyWork key = _keys[job.Info.KeyHash];
        key.RemoveJob(job);
        if (key.Entered.Holder == job)
            Replace(key, key.Entered with { Holder = null });
    }

    protected override long CountBehind(Job holder) => _keys[holder.Info.KeyHash].JobCount - 1;

    private static KeyBacklog BacklogOf(KeyState state, long jobs) =>
        new() { Key = state.Label, Jobs = (ulong)jobs, Paused = state.IsPaused };

    private static void SetMember(SortedSet<KeyWork> line, KeyWork key, bool wasMember, bool isMember)
    {
        if (isMember && !wasMember)
            line.Add(key);
        else if (wasMember && !isMember)
            line.Remove(key);
    }

    private KeyWork FindOrAdd(ulong keyHash)
    {
        if (_keys.TryGetValue(keyHash, out KeyWork? key))
            return key;
        int limit = keyHash == MessageKeys.None ? JobRules.OpenJobsMax : _queue.JobsPerKey;
        KeyState? state = _queue.KeyStates.Find(keyHash);
        key = new KeyWork(keyHash, limit, Topic, ByAge) { State = state, Turn = state?.Info.Turn ?? 0 };
        return _keys[keyHash] = key;
    }

    private KeyState StateOf(ReadOnlySpan<byte> name)
    {
        KeyState state = _queue.KeyStates.FindOrAdd(MessageKeys.HashOfKey(name));
        state.Info.Beginning = ByteString.CopyFrom(MessageKeys.BeginningOf(name));
        return state;
    }

    private void EndPauseChange(KeyState state)
    {
        _queue.KeyStates.EndChange(state);
        Find(state.Info.KeyHash)?.State = state;
        NoteLoss(state.Info.KeyHash);
    }

    private void SetTurn(KeyWork key, ulong turn)
    {
        Replace(key, new KeyOffer { Holder = key.Entered.Holder });
        key.State ??= _queue.KeyStates.FindOrAdd(key.Hash);
        key.State.Info.Turn = turn;
        _queue.KeyStates.EndChange(key.State);
        key.Turn = turn;
        Update(key);
    }

    private void Update(KeyWork key)
    {
        Replace(key, key.Offer());
        if (key.Hash != MessageKeys.None && (key.Open.Count + key.WaitingCount >= BacklogMin || key.HasParked))
            _backlogged.Add(key);
    }

    private void Replace(KeyWork key, KeyOffer offer)
    {
        KeyOffer former = key.Entered;
        key.Entered = offer;
        SetMember(_untried, key, former.HasUntried, offer.HasUntried);
        SetMember(_retries, key, former.HasRetry, offer.HasRetry);
        SetMember(_suspects, key, former.HasSuspect, offer.HasSuspect);
        _offeredCount += offer.Count - former.Count;
        if (former.Holder == offer.Holder)
            return;
        if (former.Holder is not null)
            RemoveHolder(former.Holder);
        if (offer.Holder is not null)
            AddHolder(offer.Holder);
    }
}
