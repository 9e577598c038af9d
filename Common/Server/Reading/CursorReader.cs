using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>Fetches what follows a cursor: one page at a time, from the partitions in turn.</summary>
/// <remarks>A partition that has reached a boundary waits until all have, which keeps each key in order.</remarks>
internal sealed class CursorReader
{
    private readonly SharedReads _reads;
    private readonly string _name;
    private readonly IReadOnlyList<TopicBoundary> _boundaries;
    private readonly ulong[] _firsts;
    private readonly ulong[] _ends;
    private readonly Queue<ReadResult> _pages = [];
    private readonly HashSet<int> _finished = [];
    private long? _stalledSince;
    private long _askedAt;
    private int _turn;

    public CursorReader(SharedReads reads, string name, TopicInfo topic, TopicCursor cursor)
    {
        (_reads, _name, Cursor) = (reads, name, cursor);
        _boundaries = topic.Boundaries;
        PartitionInfo[] ranges = [.. cursor.Offsets.Select((_, i) => topic.Partitions[cursor.PartitionAt(i)])];
        _firsts = [.. ranges.Select(range => range.First)];
        _ends = [.. ranges.Select(range => range.End)];
        _askedAt = Time.GetTimestamp();
        // A gap comes first. Otherwise the start is arbitrary, so that short requests starve no partition.
        int arbitrary = (int)((long)Time.GetElapsedTime(0, _askedAt).TotalMicroseconds % ranges.Length);
        _turn = Enumerable.Range(0, ranges.Length).FirstOrDefault(i => cursor.Offsets[i] < ranges[i].First, arbitrary);
    }

    /// <summary>The caller advances it.</summary>
    public TopicCursor Cursor { get; }

    /// <summary>For the fetches of a backlog. With hints, a page may be empty although more follows.</summary>
    public FetchHints? Hints { get; set; }

    /// <summary>The memory of the last fetch, which may have brought the pages of several partitions.</summary>
    public int HeldBytes { get; private set; }

    /// <summary>Whether messages are known to follow the cursor.</summary>
    public bool HasMore
    {
        get
        {
            TopicBoundary? boundary = Cursor.NextOf(_boundaries);
            return _ends
                .Where((end, i) => Cursor.Offsets[i] < Math.Min(end, boundary.EndOf(i)) && !_finished.Contains(i))
                .Any();
        }
    }

    private TimeProvider Time => _reads.Time;

    /// <summary>Fetches no more of a partition, because the caller wants none of its later messages.</summary>
    public void Finish(int index) => _finished.Add(index);

    /// <summary>The cursor after a gap, or also after those that are known in the other partitions.</summary>
    public TopicCursor AfterGap(int index, ulong until, bool inAllPartitions) => Cursor.At(
        Cursor.Offsets.Select((at, i) => i == index ? until : inAllPartitions ? Math.Max(at, _firsts[i]) : at));

    /// <summary>Messages or a gap, and their index in the cursor; null if none has come.</summary>
    /// <exception cref="TopicGoneException">The topic is gone.</exception>
    /// <exception cref="ChorusClientException">This server cannot deliver.</exception>
    public async ValueTask<(int Index, ReadResult Read)?> NextAsync(
        uint pageBytes, TimeSpan wait, CancellationToken cancellation)
    {
        TopicBoundary? boundary = Cursor.NextOf(_boundaries);
        // A reader that stays behind in one partition never waits, and must still hear of the others' messages.
        if (_pages.Count == 0 && HasMore && Time.GetElapsedTime(_askedAt).TotalMilliseconds >= SharedReads.WaitMs
            && WaitAtEnds(boundary, pageBytes, waitMs: 1) is { } asking)
            Note(await asking.WaitAsync(cancellation).ConfigureAwait(false));
        for (long start = Time.GetTimestamp(); ;)
        {
            if (_pages.TryDequeue(out ReadResult? arrived))
                return (IndexOf(arrived), arrived.Before(boundary.EndOf(IndexOf(arrived))));
            for (int tried = 0; tried < _ends.Length; tried++)
            {
                int index = _turn;
                _turn = (_turn + 1) % _ends.Length;
                if (Cursor.Offsets[index] < boundary.EndOf(index)
                    && await TryFetchAsync(index, pageBytes, cancellation).ConfigureAwait(false) is { } page)
                    return (index, page.Before(boundary.EndOf(index)));
            }
            TimeSpan left = wait - Time.GetElapsedTime(start);
            if (left < TimeSpan.FromMilliseconds(1))
                return null;
            Task<ReadResult> waiting = WaitAtEnds(boundary, pageBytes, SharedReads.WaitMs)!;
            await ((Task)waiting).WaitAsync(left, Time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
            if (waiting.IsCompleted)
                Note(await waiting.ConfigureAwait(false));
        }
    }

    private int IndexOf(ReadResult read) => Cursor.Only is null ? (int)read.Partition : 0;

    private (uint, ulong) PositionAt(int index) => ((uint)Cursor.PartitionAt(index), Cursor.Offsets[index]);

    // Null if every partition has a backlog.
    private Task<ReadResult>? WaitAtEnds(TopicBoundary? boundary, uint pageBytes, uint waitMs)
    {
        _askedAt = Time.GetTimestamp();
        bool Waits(int index) => Cursor.Offsets[index] >= _ends[index] && Cursor.Offsets[index] < boundary.EndOf(index);
        (uint, ulong)[] positions = [.. Enumerable.Range(0, _ends.Length).Where(Waits).Select(PositionAt)];
        var limits = new TopicFetch { TopicId = Cursor.TopicId, BytesMax = pageBytes, WaitMs = waitMs };
        return positions.Length == 0 ? null : _reads.ReadAsync(_name, limits.At(positions));
    }

    private void Note(ReadResult waited)
    {
        if (waited.Outcome == ReadOutcome.TopicGone && !HasMore)
            throw new TopicGoneException(_name);
        HeldBytes = waited.All.Sum(read => read.Page.Bytes);
        foreach (ReadResult read in waited.All.Where(one => one.Outcome != ReadOutcome.AtEnd && !waited.IsUnreachable))
        {
            // Without messages, the read of that partition alone finds out what has happened.
            _ends[IndexOf(read)] = Math.Max(read.End, read.Offset + 1);
            if (read.Page.HasMessages)
                _pages.Enqueue(read);
        }
        _stalledSince = waited.IsStalled && !HasMore ? _stalledSince ?? Time.GetTimestamp() : null;
        if (_stalledSince is { } since && Time.GetElapsedTime(since).TotalMilliseconds >= SharedReads.PatienceMs)
        {
            throw TopicException.Unavailable(
                waited.IsUnreachable ? waited.Explanation : "this server is cut off from the cluster, or catching up");
        }
    }

    private async ValueTask<ReadResult?> TryFetchAsync(int index, uint pageBytes, CancellationToken cancellation)
    {
        ulong offset = Cursor.Offsets[index];
        if (offset >= _ends[index] || _finished.Contains(index))
            return null;
        TopicFetch fetch = new TopicFetch { TopicId = Cursor.TopicId, BytesMax = pageBytes }.At(PositionAt(index));
        fetch.Hints = Hints;
        ReadResult read = await _reads.ReadAsync(_name, fetch).WaitAsync(cancellation).ConfigureAwait(false);
        HeldBytes = read.Page.Bytes;
        if (read.Outcome == ReadOutcome.TopicGone)
            throw new TopicGoneException(_name);
        if (read is { Outcome: ReadOutcome.AtEnd } or { Outcome: ReadOutcome.Messages, Page.CoversMessages: false })
        {
            _ends[index] = offset;
            return null;
        }
        _ends[index] = Math.Max(_ends[index], read.End);
        return read.Outcome == ReadOutcome.Wait ? throw read.ToException() : read;
    }
}

/// <summary>The topic of a cursor was deleted or restored, or has got more partitions.</summary>
internal sealed class TopicGoneException(string topic) : Exception($"topic {topic} is gone")
{
    public string Topic => topic;
}
