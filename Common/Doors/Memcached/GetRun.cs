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
        try
        {
            return await TryReadAndAnswerAsync().ConfigureAwait(false);
        }
        catch (ClientException failure)
        {
            // One shard's failure must not be the answer to requests for the others.
            if (failure.Result.IsRefused || (_requests.Count > 1 && session.Store.Routed.IsSharded))
                return false;
            _requests.ForEach(_ => session.AnswerFailure(failure.Result, isQuiet: false));
            return true;
        }
    }

    // A touch keeps the version.
    private static bool IsUnchanged(KeyEntry? first, KeyEntry? second) =>
        first?.Version == second?.Version && first?.Expires == second?.Expires;

    private async ValueTask<bool> TryReadAndAnswerAsync()
    {
        KeyQueries queries = session.Store.Queries(ReadMode.Server, CancellationToken.None);
        KeyReads reads = await queries.ReadManyAsync(_keys, BytesMax).ConfigureAwait(false);
        // A single read makes the store begin to count versions.
        if (_requests.Exists(request => request.NeedsVersion) && reads.Entries.Any(entry => entry is { Version: 0 }))
            return false;
        int bytes = reads.Entries.Sum(entry => entry?.Value.Length ?? 0);
        if (!session.Connection.HasRoomFor(bytes))
            return false;
        using DoorConnection.Held held = session.Connection.Hold(bytes);
        // Shards answer at different moments, so a later request may have been read before an earlier one. Entries
        // that a second read finds unchanged were all present at the moment between the two.
        if (_requests.Count > 1 && reads.Index == 0)
        {
            KeyReads again = await queries.ReadManyAsync(_keys, BytesMax).ConfigureAwait(false);
            if (reads.Entries.Zip(again.Entries, IsUnchanged).Contains(false))
                return false;
        }
        await AnswerAsync(reads.Entries).ConfigureAwait(false);
        return true;
    }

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
