using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>One attempt to copy the messages of a partition from an offset on: its backlog, or a gap.</summary>
/// <remarks>
/// It asks one source after the other for its list of files, until one list has the first wanted message. Otherwise it
/// takes the list that leaves the smallest hole. Then it copies those files as far as they continue each other.
/// </remarks>
/// <param name="archive">Gets the files.</param>
/// <param name="partition">Whose they are.</param>
/// <param name="from">The first offset that is wanted.</param>
/// <param name="sources">Transfer addresses, in the order in which they are asked.</param>
internal abstract class RangeCopy(TopicArchive archive, ArchivedPartition partition, ulong from, string[] sources)
    : CopyJob
{
    /// <summary>The usual limit of one attempt, so that a long range does not hold up the others.</summary>
    public const long UsualBytesMax = 16 << 20;

    private TopicExchange? _asked;
    private List<ExtentInfo> _offers = [];

    public ArchivedPartition Partition => partition;

    public ulong From => from;

    public string[] Sources => sources;

    /// <summary>No further file is begun beyond this length.</summary>
    public long BytesMax { get; init; } = UsualBytesMax;

    /// <summary>The responses of the first <see cref="Sources"/>; null for one that has sent none.</summary>
    public List<ExtentList?> Lists { get; } = [];

    /// <summary>The source of the best list; null if no list has anything of use.</summary>
    public string? Lister { get; private set; }

    /// <summary>Whether that list has the first wanted message.</summary>
    public bool IsContinued => _offers is [var first, ..] && first.First <= from;

    /// <summary>What each file holds that it has tried, and the length that was offered.</summary>
    public List<(ExtentPrefix Content, int OfferedBytes)> Tried { get; } = [];

    /// <summary>The sources that have not responded about the last of those files.</summary>
    public List<string> Silent { get; private set; } = [];

    /// <summary>Whether files are read only at the <see cref="Lister"/>.</summary>
    public bool SparesOthers { get; init; }

    protected TopicArchive Archive => archive;

    /// <summary>Whether the next source is asked, although no list so far has the first wanted message.</summary>
    protected virtual bool AsksNextSource => true;

    /// <summary>Whether files are copied that leave a hole before them.</summary>
    protected abstract bool MayLeaveHole { get; }

    public override bool TryList(TopicTransferClient client)
    {
        while (Lists.Count < sources.Length && !IsContinued && AsksNextSource)
        {
            _asked ??= client.AskForExtents(sources[Lists.Count], new(partition.Files, partition.Number, from));
            if (!_asked.IsOver)
                return false;
            Take(sources[Lists.Count], (ExtentList?)_asked.Response);
            _asked = null;
        }
        long bytes = 0;
        foreach (ExtentInfo offer in _offers.TakeWhile(_ => (IsContinued || MayLeaveHole) && bytes < BytesMax))
        {
            int heldBytes = partition.ContentOf(offer.First).Bytes;
            var key = new ExtentKey(partition.Files, partition.Number, offer.First);
            Files.Enqueue(new WantedFile(Lister!, key, heldBytes, (int)offer.Bytes));
            bytes += offer.Bytes - heldBytes;
        }
        return true;
    }

    public override ExtentCopy Open(WantedFile file) => new(
        archive.Writer, partition.ContentOf(file.Key.First), file.Bytes,
        SparesOthers ? [file.Source] : [file.Source, .. sources.Where(other => other != file.Source)]);

    public override bool TryWrite(ExtentCopy copy, Action write) => archive.TryExtend(partition, copy, write);

    public override bool Close(ExtentCopy copy)
    {
        int offeredBytes = (int)_offers[Tried.Count].Bytes;
        Tried.Add((copy.Prefix, offeredBytes));
        Silent = copy.Silent;
        // Another source may have what this list omits, so the next attempt asks about that.
        return copy.Prefix.Bytes >= offeredBytes && Files.FirstOrDefault().Key.First == copy.Prefix.End;
    }

    /// <summary>Whether a file may have wanted messages. Loggers do not list where a file ends.</summary>
    protected abstract bool IsOfUse(ExtentInfo offer);

    private void Take(string source, ExtentList? list)
    {
        Lists.Add(list);
        List<ExtentInfo> offers = [.. list?.Extents.Where(offer => IsOfUse(offer) && IsNew(offer)) ?? []];
        if (offers.Count == 0 || offers[0].First >= _offers.FirstOrDefault()?.First)
            return;
        _offers = offers;
        Lister = source;
    }

    // Only a repair can tell what an unread file holds.
    private bool IsNew(ExtentInfo offer) => offer.Bytes <= ArchiveLoader.FileBytesMax
        && (partition.Find(offer.First) is not { } own || (own.Bytes < offer.Bytes && !own.IsUnread));
}
