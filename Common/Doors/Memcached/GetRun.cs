using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Doors;

/// <summary>Consecutive <c>get</c>, <c>gets</c> and <c>mg</c> commands, whose keys are read at one moment.</summary>
internal sealed class GetRun(MemcachedSession session) : IRequestRun
{
    // The size of a response is known only when it has arrived, too late for the budget. Larger values are read singly.
    private const int BytesMax = 1 << 20;

    private readonly List<ReadOnlyMemory<byte>> _keys = [];
    private readonly List<Retrieval> _requests = [];

    /// <inheritdoc/>
    public int KeyCount => _keys.Count;

    /// <inheritdoc/>
    public bool TryAdd(Words words, ref BufferedInput input)
    {
        if (words[0].SequenceEqual("mg"u8))
            return TryAddMeta(words);
        bool needsVersion = words[0].SequenceEqual("gets"u8);
        if (!(needsVersion || words[0].SequenceEqual("get"u8)) || words.Count < 2 || !StorageCommands.AreKeys(words, 1))
            return false;
        for (int place = 1; place < words.Count; place++)
            _keys.Add(words.MemoryOf(place));
        _requests.Add(new Retrieval(_keys.Count, needsVersion, Meta: null));
        return true;
    }

    /// <inheritdoc/>
    public async ValueTask<bool> TryServeAsync()
    {
        KeyReads reads;
        try
        {
            KeyQueries queries = session.Store.Queries(ReadMode.Server, CancellationToken.None);
            reads = await queries.ReadManyAsync(_keys, BytesMax).ConfigureAwait(false);
            // Shards answer at different moments, so a later request may have been read before an earlier one. Entries
            // that a second read finds unchanged all held at the moment between the two.
            if (_requests.Count > 1 && reads.Index == 0)
            {
                KeyReads again = await queries.ReadManyAsync(_keys, BytesMax).ConfigureAwait(false);
                if (reads.Entries.Zip(again.Entries, IsUnchanged).Contains(false))
                    return false;
            }
        }
        catch (ClientException failure)
        {
            if (failure.Result.IsRefused)
                return false;
            _requests.ForEach(_ => session.AnswerFailure(failure.Result, isQuiet: false));
            return true;
        }
        // A single read makes the store begin to count versions.
        if (_requests.Exists(request => request.NeedsVersion) && reads.Entries.Any(entry => entry is { Version: 0 }))
            return false;
        int bytes = reads.Entries.Sum(entry => entry?.Value.Length ?? 0);
        if (!session.Connection.HasRoomFor(bytes))
            return false;
        using DoorConnection.Held held = session.Connection.Hold(bytes);
        await AnswerAsync(reads.Entries).ConfigureAwait(false);
        return true;
    }

    // A touch keeps the version, and a store that has had no edit counts none.
    private static bool IsUnchanged(KeyEntry? first, KeyEntry? second) => first is null || second is null
        ? first == second
        : first.Version == second.Version && first.Expires == second.Expires
            && first.Value.Span.SequenceEqual(second.Value.Span);

    private bool TryAddMeta(Words words)
    {
        MetaFlags flags = MetaCommands.FlagsOfGet(words);
        if (flags.Objection is not null || flags.Has('T'))
            return false;
        _keys.Add(flags.Key);
        _requests.Add(new Retrieval(_keys.Count, MetaCommands.NeedsVersion(flags), flags));
        return true;
    }

    private async ValueTask AnswerAsync(IReadOnlyList<KeyEntry?> entries)
    {
        int next = 0;
        foreach (Retrieval request in _requests)
        {
            for (; next < request.KeysUntil; next++)
            {
                if (request.Meta is { } flags)
                    session.Meta.Tell(flags, entries[next]);
                else
                    session.Storage.Tell(_keys[next].Span, entries[next], request.NeedsVersion);
                await session.Connection.FlushMuchAsync().ConfigureAwait(false);
            }
            if (request.Meta is null)
                session.Connection.Write("END\r\n"u8);
        }
    }

    private readonly record struct Retrieval(int KeysUntil, bool NeedsVersion, MetaFlags? Meta);
}
