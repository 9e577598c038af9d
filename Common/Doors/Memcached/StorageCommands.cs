using System.Globalization;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Doors;

/// <summary>The classic commands for keys: get, set, add, cas, incr and so on.</summary>
internal sealed class StorageCommands(MemcachedSession session)
{
    // So many values are asked for at once, and are in memory then.
    private const int GetsAtOnce = 16;

    // Then a value that others keep changing is touched in whatever version it has.
    private const int TouchTries = 8;

    private DoorConnection Connection => session.Connection;

    /// <summary><c>get KEY...</c>, <c>gets KEY...</c></summary>
    public ValueTask GetAsync(Words words, bool withVersion) => TellAllAsync(
        words, 1, withVersion, key => session.Store.ReadAsync(key, withVersion).AsTask());

    /// <summary><c>gat EXPTIME KEY...</c>, <c>gats EXPTIME KEY...</c></summary>
    public ValueTask GetAndTouchAsync(Words words, bool withVersion)
    {
        if (words.TrySigned(1, out long seconds))
            return TellAllAsync(words, 2, withVersion, key => ReadAndTouchAsync(key, new Exptime(seconds)));
        Connection.Write(words.Count < 2 ? "ERROR\r\n" : "CLIENT_ERROR invalid exptime argument\r\n");
        return ValueTask.CompletedTask;
    }

    /// <summary>Gives a value another expiry, and tells that value as it was before.</summary>
    public async Task<ClientResult> ReadAndTouchAsync(byte[] key, Exptime expiry)
    {
        ClientResult seen = await session.Store.ReadAsync(key).ConfigureAwait(false);
        for (int tries = 0; KeyEntry.Of(seen) is { } entry; tries++)
        {
            var touch = new KeyEdit(key, KvEdit.Touch) { Version = tries < TouchTries ? entry.Version : null };
            ClientResult touched = await session.Store.EditAsync(expiry.For(touch)).ConfigureAwait(false);
            if (touched.IsOk)
                return seen with { Code = Code.Ok };
            seen = touched;
        }
        return seen;
    }

    /// <summary>The commands that begin with a <see cref="StorageLine"/>.</summary>
    public async ValueTask StoreAsync(string command, Words words)
    {
        bool isCas = command == "cas";
        StorageLine line = StorageLine.Of(words, isCas);
        bool isQuiet = line.IsQuiet;
        if (!line.IsSound || line.ValueBytes > MemcachedSession.ValueBytesMax)
        {
            if (line.IsSound)
                session.AnswerFailure("SERVER_ERROR object too large for cache", isQuiet);
            else
                Refuse("CLIENT_ERROR bad command line format\r\n", isQuiet);
            if (line.HasValue)
                await Connection.SkipAsync(line.ValueBytes + 2).ConfigureAwait(false);
            return;
        }
        byte[] key = words.Copy(1);
        if (await ReadValueAsync(line.ValueBytes, isQuiet).ConfigureAwait(false) is not { } value)
            return;
        Interlocked.Increment(ref session.Counters.Sets);
        ClientResult result = command == "set"
            ? await SetAsync(line, key, value).ConfigureAwait(false)
            : await session.Store.EditAsync(WithCondition(line.EditOf(key, value), command, line.Version))
                .ConfigureAwait(false);
        Answer(result, isQuiet, "STORED\r\n", isCas ? "NOT_FOUND\r\n" : "NOT_STORED\r\n",
            isCas ? "EXISTS\r\n" : "NOT_STORED\r\n");
    }

    /// <summary>Writes the value of a <c>set</c>, if possible by the command that the store applies fastest.</summary>
    public ValueTask<ClientResult> SetAsync(StorageLine line, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) =>
        line.Flags == 0 && line.Expiry.IsNever
            ? session.Store.SetAsync(key, value)
            : session.Store.EditAsync(line.EditOf(key, value));

    /// <summary><c>delete KEY [0] [noreply]</c></summary>
    public async ValueTask DeleteAsync(Words words)
    {
        bool isQuiet = words.Count > 2 && words.EndsWith("noreply"u8);
        int count = words.Count - (isQuiet ? 1 : 0);
        if (!IsKey(words[1]) || count > 3 || (count == 3 && !words[2].SequenceEqual("0"u8)))
        {
            Refuse(
                count == 3 ? "CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]\r\n"
                    : "CLIENT_ERROR bad command line format\r\n", isQuiet);
            return;
        }
        ClientResult result = await session.Store.DeleteAsync(words.Copy(1)).ConfigureAwait(false);
        Answer(result, isQuiet, "DELETED\r\n", "NOT_FOUND\r\n", "NOT_FOUND\r\n");
    }

    /// <summary><c>incr KEY N [noreply]</c>, <c>decr KEY N [noreply]</c></summary>
    public async ValueTask CountAsync(Words words, KvEdit edit)
    {
        bool isQuiet = words.Count == 4 && words.EndsWith("noreply"u8);
        if (words.Count < 3 || words.Count > 4 || !IsKey(words[1]))
        {
            Refuse("CLIENT_ERROR bad command line format\r\n", isQuiet);
            return;
        }
        if (!words.TryNumber(2, out ulong delta))
        {
            Refuse("CLIENT_ERROR invalid numeric delta argument\r\n", isQuiet);
            return;
        }
        ClientResult result = await session.Store.EditAsync(new KeyEdit(words.Copy(1), edit) { Delta = delta })
            .ConfigureAwait(false);
        Answer(
            result, isQuiet, result.IsOk ? $"{result.Text}\r\n" : "", "NOT_FOUND\r\n",
            "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n");
    }

    /// <summary><c>touch KEY EXPTIME [noreply]</c></summary>
    public async ValueTask TouchAsync(Words words)
    {
        bool isQuiet = words.Count == 4 && words.EndsWith("noreply"u8);
        if (words.Count < 3 || words.Count > 4 || !IsKey(words[1]))
        {
            Refuse("CLIENT_ERROR bad command line format\r\n", isQuiet);
            return;
        }
        if (!words.TrySigned(2, out long seconds))
        {
            Refuse("CLIENT_ERROR invalid exptime argument\r\n", isQuiet);
            return;
        }
        ClientResult result = await session.Store.EditAsync(
            new Exptime(seconds).For(new KeyEdit(words.Copy(1), KvEdit.Touch))).ConfigureAwait(false);
        Answer(result, isQuiet, "TOUCHED\r\n", "NOT_FOUND\r\n", "NOT_FOUND\r\n");
    }

    /// <summary>Whether bytes can be a key. As memcached, it takes control characters: load generators send them.
    /// </summary>
    public static bool IsKey(ReadOnlySpan<byte> key) => key.Length is > 0 and <= MemcachedSession.KeyBytesMax;

    /// <summary>Whether all words from a place on can be keys.</summary>
    public static bool AreKeys(Words words, int from)
    {
        for (int place = from; place < words.Count; place++)
        {
            if (!IsKey(words[place]))
                return false;
        }
        return true;
    }

    /// <summary>Reads a value and what follows it; answers where that is wrong.</summary>
    public async ValueTask<byte[]?> ReadValueAsync(int length, bool isQuiet)
    {
        try
        {
            byte[]? value = await Connection.ReadBlockAsync(length).ConfigureAwait(false);
            if (value is null)
                Refuse("CLIENT_ERROR bad data chunk\r\n", isQuiet);
            return value;
        }
        catch (InsufficientMemoryException)
        {
            session.AnswerFailure("SERVER_ERROR out of memory storing object", isQuiet);
            return null;
        }
    }

    /// <summary>Says something, if anybody listens.</summary>
    public void Refuse(string answer, bool isQuiet)
    {
        if (!isQuiet)
            Connection.Write(answer);
    }

    /// <summary>Whether a value may be sent; answers where it may not.</summary>
    public bool HasRoomFor(int length)
    {
        if (Connection.HasRoomFor(length))
            return true;
        Connection.Write("SERVER_ERROR out of memory writing get response\r\n");
        return false;
    }

    /// <summary>Counts the read of a key, and sends its value if there is one.</summary>
    public void Tell(ReadOnlySpan<byte> key, KeyEntry? entry, bool withVersion)
    {
        Interlocked.Increment(ref session.Counters.Gets);
        if (entry is null)
            return;
        Interlocked.Increment(ref session.Counters.Hits);
        session.Reads.Add(key, entry.Version, Environment.TickCount64);
        Connection.Write("VALUE "u8);
        Connection.Write(key);
        WriteNumber(entry.Flags);
        WriteNumber((ulong)entry.Value.Length);
        if (withVersion)
            WriteNumber(entry.Version);
        Connection.Write("\r\n"u8);
        Connection.Write(entry.Value.Span);
        Connection.Write("\r\n"u8);
    }

    private async ValueTask TellAllAsync(
        Words words, int from, bool withVersion, Func<byte[], Task<ClientResult>> read)
    {
        if (words.Count < 2)
        {
            Connection.Write("ERROR\r\n");
            return;
        }
        if (!AreKeys(words, from))
        {
            session.AnswerBadFormat();
            return;
        }
        while (from < words.Count)
        {
            int count = Math.Min(words.Count - from, Connection.IsCrowded ? 1 : GetsAtOnce);
            byte[][] keys = [.. Enumerable.Range(from, count).Select(words.Copy)];
            ClientResult[] results = await Task.WhenAll(keys.Select(read)).ConfigureAwait(false);
            if (!await TryTellAsync(keys, results, withVersion).ConfigureAwait(false))
                return;
            from += count;
        }
        Connection.Write("END\r\n"u8);
    }

    // Values wait here until their client has read those before: so their memory is limited for all together.
    private async ValueTask<bool> TryTellAsync(byte[][] keys, ClientResult[] results, bool withVersion)
    {
        if (!HasRoomFor(results.Max(result => result.Payload.Length)))
            return false;
        using DoorConnection.Held held = Connection.Hold(results.Sum(result => (long)result.Payload.Length));
        for (int i = 0; i < keys.Length; i++)
        {
            if (!results[i].IsSuccess)
            {
                session.AnswerFailure(results[i], isQuiet: false);
                return false;
            }
            Tell(keys[i], KeyEntry.Of(results[i]), withVersion);
            await Connection.FlushMuchAsync().ConfigureAwait(false);
        }
        return true;
    }

    private static KeyEdit WithCondition(KeyEdit put, string command, ulong version) => command switch
    {
        "add" => put with { Presence = KvPresence.Absent },
        "replace" => put with { Presence = KvPresence.Present },
        "append" => put with { Edit = KvEdit.Append, Presence = KvPresence.Present },
        "prepend" => put with { Edit = KvEdit.Prepend, Presence = KvPresence.Present },
        _ => put with { Version = version },
    };

    private void Answer(in ClientResult result, bool isQuiet, string done, string absent, string refused)
    {
        if (!result.IsAnswer)
            session.AnswerFailure(result, isQuiet);
        else
            Refuse(result.IsOk ? done : result.IsNotFound ? absent : refused, isQuiet);
    }

    private void WriteNumber(ulong number)
    {
        Span<byte> text = stackalloc byte[21];
        text[0] = (byte)' ';
        number.TryFormat(text[1..], out int length, provider: CultureInfo.InvariantCulture);
        Connection.Write(text[..(1 + length)]);
    }
}
