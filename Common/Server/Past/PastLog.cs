using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.PastPage.Types.State;

namespace Chorus.Common.Past;

/// <summary>
/// Answers PAST queries from the files of one replica or Logger. It keeps nothing about a reader, and no value. It
/// blocks, and is used by one thread at a time, which is never the one that writes the log.
/// </summary>
/// <param name="storage">The directory of the log and its snapshots.</param>
/// <param name="view">What may be read.</param>
/// <param name="stateBase">Says what the state held before the first record.</param>
/// <param name="blockBytes">See <see cref="PastIndex"/>.</param>
internal sealed class PastLog(IStorage storage, LogView view, Func<string> stateBase, int blockBytes = 128 << 10)
{
    private PastIndex? _index;
    private int _replacements;

    /// <summary>Answers a command that its caller may send. A fault of the files fails only this query.</summary>
    public Response Answer(byte[] command)
    {
        var read = new StoreCommand(command);
        PastQuery? query = read.Part == StorePart.Keys ? PastQuery.Parser.ParseOrNull(read.TopicBody) : null;
        if (query is null || !Enum.IsDefined(query.Kind) || Math.Max(query.AfterIndex, query.LastIndex) > long.MaxValue)
            return Failure(Code.BadRequest, "the query is malformed", "See docs/wire-protocol.md");
        try
        {
            return new Response { Payload = Answer(read.Key.ToArray(), query).ToByteString() };
        }
        catch (Exception error) when (error is IOException or LogCorruptionException or NodeDirectoryException
            or UnauthorizedAccessException or UnknownCommandException or ChorusException)
        {
            return Failure(Code.Internal, error.Message, "");
        }
    }

    private static Response Failure(Code code, string message, string cure) =>
        new() { Code = code, Message = message, Cure = cure };

    private PastPage Answer(byte[] key, PastQuery query)
    {
        if (view.Extent is not { } extent)
            return new PastPage { State = PageState.Behind };
        if (!query.ClusterId.IsEmpty && !query.ClusterId.Span.SequenceEqual(extent.ClusterId.ToByteArray()))
            return new PastPage { State = PageState.OtherLog };
        _index ??= new PastIndex(storage, blockBytes);
        if (_replacements != view.Replacements)
        {
            _replacements = view.Replacements;
            _index.Clear();
            return new PastPage { State = PageState.Behind };
        }
        _index.Begin(extent);
        try
        {
            PastPage page = query.Kind switch
            {
                PastQuery.Types.Kind.Locate => Locate(extent, query),
                PastQuery.Types.Kind.Origin => new PastOrigin(storage, extent, key, query).Run(stateBase()),
                _ => new PastSearch(_index, extent, key, query).Run(),
            };
            if (page.State == PageState.NotKept)
                NameBeginning(page, extent);
            return page;
        }
        catch (FileNotFoundException)
        {
            // The next extent no longer has the file, and says so.
            return new PastPage { State = PageState.Behind };
        }
        finally
        {
            _index.End();
        }
    }

    private PastPage Locate(LogExtent extent, PastQuery query)
    {
        ulong found = query.LastIndex;
        RecordHeader? before = null;
        if (query.BeforeMicros != 0 && FirstAtTime(extent, query.BeforeMicros, out before) is { } first)
        {
            // The record before a log may be of any earlier time, and in a restored cluster even of another cluster.
            if (first <= extent.First.Value && extent.First.Value > 1)
                return new PastPage { State = PageState.NotKept };
            found = Math.Min(found, first - 1);
        }
        if (found > extent.Limit.Index.Value)
            return new PastPage { State = PageState.Behind };
        if (found + 1 < extent.First.Value)
            return new PastPage { State = PageState.NotKept };
        long timeMicros = before?.Index.Value == found ? before.Value.TimeMicros : TimeAt(extent, found);
        return new PastPage { Index = found, TimeMicros = timeMicros };
    }

    // Null if all records are earlier. It also gives the record before, if that is in the same block.
    private ulong? FirstAtTime(LogExtent extent, long timeMicros, out RecordHeader? before)
    {
        before = null;
        if (extent.Limit.Index < extent.First)
            return extent.Limit.TimeMicros < timeMicros ? null : extent.First.Value;
        if (_index!.BlockAtTime(timeMicros) is not { } block)
            return null;
        var walk = new RecordReader(_index.Read(block), new LogIndex(block.First), verify: false);
        while (walk.Read() && walk.Header.TimeMicros < timeMicros)
            before = walk.Header;
        return walk.Header.Index.Value;
    }

    private long TimeAt(LogExtent extent, ulong index)
    {
        if (index <= extent.First.Value || index == extent.Limit.Index.Value)
        {
            using var reader = new LogReader(storage);
            return reader.HeaderAt(extent, new LogIndex(index))?.TimeMicros ?? throw new FileNotFoundException();
        }
        PastBlock block = _index!.BlockAt(index);
        var walk = new RecordReader(_index.Read(block, index), new LogIndex(block.First), verify: false);
        while (walk.Read() && walk.Header.Index.Value < index)
        {
        }
        return walk.Header.TimeMicros;
    }

    private void NameBeginning(PastPage page, LogExtent extent)
    {
        page.Index = Math.Max(page.Index, extent.First.Value);
        page.TimeMicros = TimeAt(extent, Math.Min(page.Index, extent.Limit.Index.Value));
    }
}
