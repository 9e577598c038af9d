using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>Fetches what follows a cursor: one page at a time, from the partitions in turn.</summary>
internal sealed class CursorReader
{
    private readonly SharedFetches _fetches;
    private readonly string _name;
    private readonly ulong[] _firsts;
    private readonly ulong[] _ends;
    private readonly Task<bool>?[] _waits;
    private int _turn;

    public CursorReader(SharedFetches fetches, string name, TopicInfo topic, TopicCursor cursor)
    {
        (_fetches, _name, Cursor) = (fetches, name, cursor);
        PartitionInfo[] ranges = [.. cursor.Offsets.Select((_, i) => topic.Partitions[cursor.PartitionAt(i)])];
        _firsts = [.. ranges.Select(range => range.First)];
        _ends = [.. ranges.Select(range => range.End)];
        _waits = new Task<bool>?[ranges.Length];
        // A gap comes first. Otherwise the start is random, so that short requests starve no partition.
        _turn = Enumerable.Range(0, ranges.Length)
            .FirstOrDefault(i => cursor.Offsets[i] < ranges[i].First, Random.Shared.Next(ranges.Length));
    }

    /// <summary>The caller advances it.</summary>
    public TopicCursor Cursor { get; }

    /// <summary>Whether messages are known to follow the cursor.</summary>
    public bool HasMore => _ends.Where((end, i) => Cursor.Offsets[i] < end).Any();

    /// <summary>The cursor after a gap, or also after those that are known in the other partitions.</summary>
    public TopicCursor AfterGap(int index, ulong until, bool inAllPartitions) => new(
        Cursor.TopicId, Cursor.Only,
        [.. Cursor.Offsets.Select((at, i) => i == index ? until : inAllPartitions ? Math.Max(at, _firsts[i]) : at)])
    {
        Origin = Cursor.Origin,
    };

    /// <summary>Messages or a gap, and their index in the cursor; null if none has come.</summary>
    /// <exception cref="ProblemException">The topic is gone.</exception>
    /// <exception cref="ChorusClientException">This server cannot deliver.</exception>
    public async ValueTask<(int Index, ReadResult Read)?> NextAsync(
        uint pageBytes, TimeSpan wait, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); ;)
        {
            for (int tried = 0; tried < _ends.Length; tried++)
            {
                int index = _turn;
                _turn = (_turn + 1) % _ends.Length;
                if (await TryFetchAsync(index, pageBytes, cancellation).ConfigureAwait(false) is { } page)
                    return (index, page);
            }
            TimeSpan left = wait - Stopwatch.GetElapsedTime(start);
            if (left < TimeSpan.FromMilliseconds(1))
                return null;
            for (int i = 0; i < _waits.Length; i++)
                _waits[i] ??= _fetches.WaitAsync(_name, FetchOf(i, 0));
            Task any = Task.WhenAny(_waits.OfType<Task>()).WaitAsync(left, cancellation);
            await any.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
        }
    }

    private async ValueTask<ReadResult?> TryFetchAsync(int index, uint pageBytes, CancellationToken cancellation)
    {
        ulong offset = Cursor.Offsets[index];
        bool hasNews = offset < _ends[index];
        if (_waits[index] is { IsCompleted: true } wait)
        {
            _waits[index] = null;
            hasNews |= await wait.ConfigureAwait(false);
        }
        if (!hasNews)
            return null;
        ReadResult read =
            await _fetches.FetchAsync(_name, FetchOf(index, pageBytes)).WaitAsync(cancellation).ConfigureAwait(false);
        if (read.Outcome == ReadOutcome.TopicGone)
            throw TopicProblems.Gone(_name);
        if (read.Outcome != ReadOutcome.Gap && read.Outcome != ReadOutcome.Wait && !read.Page.HasMessages)
        {
            _ends[index] = offset;
            return null;
        }
        _ends[index] = Math.Max(_ends[index], read.End);
        return read.Outcome == ReadOutcome.Wait ? throw read.ToException() : read;
    }

    /// <summary>The fetch for what follows one of the offsets of the cursor.</summary>
    private TopicFetch FetchOf(int index, uint pageBytes) => new()
    {
        TopicId = Cursor.TopicId,
        Partition = (uint)Cursor.PartitionAt(index),
        Offset = Cursor.Offsets[index],
        BytesMax = pageBytes,
    };
}
