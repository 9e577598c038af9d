using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Reading;

/// <summary>Fetches the pages of one topic for a port of a Logger. Thread-safe.</summary>
internal sealed class ArchiveSource : IPageSource
{
    // How long a reader waits for messages that are being downloaded or copied, before it gets an error and asks again.
    private const int ArrivalMs = 3_000;

    // A long round of copying signals only at its end.
    private static readonly TimeSpan CopyPause = TimeSpan.FromMilliseconds(100);

    private readonly LoggerView _view;
    private readonly string? _record;
    private readonly string _topic;
    private readonly SplitSource _waits;

    public ArchiveSource(LoggerView view, string? record, string topic)
    {
        _view = view;
        _record = record;
        _topic = topic;
        _waits = new SplitSource(
            FetchAsync, () => new(view.DescribeTopic(topic, record)), () => view.ArchiveChanges.NextChange(topic),
            TimeProvider.System);
    }

    /// <summary>How long a read may take. It may spend three quarters of that waiting for its lane.</summary>
    public TimeSpan DiskPatience { get; init; } = TimeSpan.FromSeconds(20);

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch.WaitMs > 0 || fetch.MorePartitions.Count > 0)
            return await _waits.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        ReadResult read = await FetchAsync(fetch, cancellation).ConfigureAwait(false);
        long untilMs = Environment.TickCount64 + ArrivalMs;
        while (IsUncopied(read))
        {
            if (Environment.TickCount64 >= untilMs)
                return read.WaitFor(WaitCause.Behind, "this Logger is catching up, and lacks the next messages");
            Task change = _view.ArchiveChanges.NextChange(_topic);
            read = await FetchAsync(fetch, cancellation).ConfigureAwait(false);
            if (IsUncopied(read))
                await change.WaitAsync(CopyPause, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        return read;
    }

    // The reader would take the end of the copy for that of the partition.
    private static bool IsUncopied(ReadResult read) => read.Outcome == ReadOutcome.AtEnd && read.Offset < read.End;

    private async ValueTask<ReadResult> FetchAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        var compressed = new TopicFetch(fetch) { TakesCompressed = true };
        long untilMs = Environment.TickCount64 + ArrivalMs;
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            if (ChooseArchive(fetch.TopicId) is not { } archive)
                return ReadResult.Of(fetch, new FetchedPage(new TopicPage { Lagging = true }.ToByteArray()));
            if (await TryReadAsync(archive, compressed, cancellation).ConfigureAwait(false) is not { } page)
                return ReadResult.Silence(fetch).WaitFor(WaitCause.Silent, ArchiveRequests.SlowDisk);
            long leftMs = untilMs - Environment.TickCount64;
            if (page.Download is null || leftMs <= 0)
            {
                var read = ReadResult.Of(fetch, new FetchedPage(page.Payload));
                return read with { End = Math.Max(read.End, read.Page.Head.ClusterEnd) };
            }
            await page.Download.WaitAsync(TimeSpan.FromMilliseconds(leftMs), cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // The one with the newest topic that fits. Without any, the topic is gone only if no archive may still get it.
    private ArchiveReads? ChooseArchive(ulong id) =>
        _view.ArchivesFor(_topic, _record).MaxBy(archive => (archive.IdOf(_topic, id), archive.MayGet(id)));

    // Null if the disk does not keep up.
    private async ValueTask<ArchivePage?> TryReadAsync(
        ArchiveReads archive, TopicFetch fetch, CancellationToken cancellation)
    {
        ArchivePlan plan = archive.Plan(_topic, fetch);
        long queuedAt = Stopwatch.GetTimestamp();
        Task<ArchivePage?>? reading = archive.Lanes.TryRun<ArchivePage?>(plan.Lane, reader =>
        {
            // Readers that give up ask again. A lane that still read their pages would never reach one that is awaited.
            if (Stopwatch.GetElapsedTime(queuedAt) > DiskPatience * 3 / 4)
                return null;
            ArchivePage page = archive.Read(_topic, plan, reader);
            byte[] copy = GC.AllocateUninitializedArray<byte>(page.Payload.Length);
            page.Payload.CopyTo(copy);
            page.Payload = copy;
            return page;
        });
        try
        {
            return reading is null ? null : await reading.WaitAsync(DiskPatience, cancellation).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }
}
