using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>A fetch at a Logger, between whose three steps the archive may trim, repair or erase its files.</summary>
internal sealed class SteppedArchiveRead
{
    private readonly SimulatedArchive _logger;
    private readonly TopicArchive _archive;
    private readonly ArchiveReads _reads;
    private readonly ArchivePlan _plan;
    private ArchivePage? _page;
    private bool _wasDamageKnown;

    private SteppedArchiveRead(SimulatedArchive logger, TopicInfo topic, ArchivedExtent extent)
    {
        _logger = logger;
        _archive = logger.Archive!;
        _reads = logger.Reads!;
        Files = topic.Files;
        _plan = _reads.Plan(
            topic.Name,
            new() { TopicId = topic.Id, Partition = (uint)extent.Key.Partition, Offset = extent.Key.First });
    }

    /// <summary>Those of its topic.</summary>
    public ulong Files { get; }

    private bool IsAlive => _logger.Reads == _reads;

    /// <summary>Plans the read of a file that is damaged, or the next to be trimmed; null if there is none.</summary>
    public static SteppedArchiveRead? Plan(SimulatedArchive logger, SeededRandom random)
    {
        if (logger.Reads is null || logger.Archive is not { } archive)
            return null;
        ArchivedExtent[] extents = archive.Damaged.Count > 0 && random.Chance(0.5)
            ? [.. archive.Damaged]
            : [.. archive.Partitions.SelectMany(partition => partition.Extents.Take(1))];
        if (extents.Length == 0)
            return null;
        ArchivedExtent extent = random.Pick(extents);
        TopicInfo? topic = archive.Topics.FirstOrDefault(one => one.Files == extent.Key.Files);
        return topic is null ? null : new SteppedArchiveRead(logger, topic, extent);
    }

    public void Read()
    {
        if (!IsAlive)
            return;
        _page = _reads.NewReader().Run(_plan);
        _wasDamageKnown = _page.Unreadable is { } extent && _archive.Damaged.Contains(extent.File);
    }

    public void Accept()
    {
        if (!IsAlive || _page is null)
            return;
        int damaged = _archive.Damaged.Count;
        if (!_reads.TryAccept(_plan, _page))
            return;
        if (_archive.Erased.Contains(Files) && TopicPage.Parser.ParseFrom(_page.Payload.Span).Batches.Count > 0)
            throw new Violation("an erased topic is not served", $"{_logger.Name} serves {Files:x}");
        if (_page.Unreadable?.File is not { } file)
            return;
        if (!_archive.Has(file))
            throw new Violation("a trimmed file is not damaged", $"{_logger.Name} reports {file.Key.FileName}");
        if (_wasDamageKnown && _archive.Damaged.Count > damaged)
            throw new Violation("a repaired file is not damaged", $"{_logger.Name} reports {file.Key.FileName}");
    }
}
