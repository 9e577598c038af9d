using System.Globalization;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Doors;

/// <summary>
/// The meta commands. Flags that would need more replicated state are refused: win and stale tokens, and versions that
/// a client chooses.
/// </summary>
internal sealed class MetaCommands(MemcachedSession session)
{
    private readonly StorageCommands _storage = new(session);

    private DoorConnection Connection => session.Connection;

    /// <summary>The key and flags of an <c>mg</c>.</summary>
    public static MetaFlags FlagsOfGet(Words words) => MetaFlags.Read(words, 2, "ENR");

    /// <summary>Whether the answer to an <c>mg</c> depends on the version of the value.</summary>
    public static bool NeedsVersion(MetaFlags flags) => "cChl".Any(flags.Has);

    /// <summary><c>mg KEY FLAG...</c></summary>
    public async ValueTask GetAsync(Words words)
    {
        MetaFlags flags = FlagsOfGet(words);
        if (Refuses(flags))
            return;
        ClientResult result = flags.Has('T')
            ? await _storage.ReadAndTouchAsync(flags.Key, flags.ExpiryOf('T')).ConfigureAwait(false)
            : await session.Store.ReadAsync(flags.Key, NeedsVersion(flags)).ConfigureAwait(false);
        if (result.IsSuccess)
            Tell(flags, KeyEntry.Of(result));
        else
            session.AnswerFailure(result, isQuiet: false);
    }

    /// <summary>Answers an <c>mg</c> with what was read.</summary>
    public void Tell(MetaFlags flags, KeyEntry? entry)
    {
        Interlocked.Increment(ref session.Counters.Gets);
        if (entry is null)
        {
            if (!flags.IsQuiet)
                Connection.Write($"EN{flags.Echo()}\r\n");
            return;
        }
        Interlocked.Increment(ref session.Counters.Hits);
        long? unreadSeconds = session.Reads.SecondsSince(flags.Key, entry.Version, Environment.TickCount64);
        if (!flags.Has('u'))
            session.Reads.Add(flags.Key, entry.Version, Environment.TickCount64);
        if (flags.HasBefore('T', 't'))
            entry = entry with { Expires = null, Left = flags.ExpiryOf('T').Left };
        Tell(entry.Value.Span, flags.Has('v') && flags.NumberOf('C') != entry.Version, flags.Echo(flag => flag switch
        {
            'c' => (long)entry.Version,
            'f' => entry.Flags,
            's' => entry.Value.Length,
            't' => SecondsLeft(entry),
            'h' => unreadSeconds is null ? 0 : 1,
            'l' => unreadSeconds ?? 0,
            _ => null,
        }));
    }

    /// <summary><c>ms KEY BYTES FLAG...</c> and the value.</summary>
    public async ValueTask SetAsync(Words words)
    {
        if (words.Count < 3 || !words.TryNumber(2, out ulong length) || length > int.MaxValue - 2)
        {
            session.AnswerBadFormat();
            return;
        }
        MetaFlags flags = MetaFlags.Read(words, 3, "EI");
        string mode = (flags.TokenOf('M') ?? "S").ToUpperInvariant();
        string? objection = flags.Objection
            ?? (mode is "E" or "A" or "P" or "R" or "S" ? null : "invalid mode for ms M token");
        if (objection is not null || length > MemcachedSession.ValueBytesMax)
        {
            Connection.Write(objection is null
                ? "SERVER_ERROR object too large for cache\r\n" : $"CLIENT_ERROR {objection}\r\n");
            await Connection.SkipAsync((long)length + 2).ConfigureAwait(false);
            return;
        }
        if (await _storage.ReadValueAsync((int)length, isQuiet: false).ConfigureAwait(false) is not { } value)
            return;
        Interlocked.Increment(ref session.Counters.Sets);
        bool isPart = mode is "A" or "P";
        KeyEdit edit = new(flags.Key, mode == "A" ? KvEdit.Append : mode == "P" ? KvEdit.Prepend : KvEdit.Put)
        {
            Value = value,
            Version = mode == "E" ? null : flags.NumberOf('C'),
            Flags = (uint)(flags.NumberOf('F') ?? 0),
            Presence = mode == "E" ? KvPresence.Absent
                : mode == "R" || (isPart && !flags.Has('N')) ? KvPresence.Present : KvPresence.Any,
        };
        ClientResult result = isPart
            ? await ChangeOrMakeAsync(flags, flags.ExpiryOf('N').For(edit)).ConfigureAwait(false)
            : await session.Store.EditAsync(flags.ExpiryOf('T').For(edit)).ConfigureAwait(false);
        bool isCas = edit.Version is not null;
        Answer(flags, result, isCas && !isPart ? "NF" : "NS", isCas ? "EX" : "NS", flag => flag switch
        {
            // The version of what was written is the place of the command.
            'c' => result.IsOk ? (long)result.Index : 0,
            's' => result.IsOk && isPart ? result.Number : value.Length,
            _ => null,
        });
    }

    /// <summary><c>md KEY FLAG...</c></summary>
    public async ValueTask DeleteAsync(Words words)
    {
        MetaFlags flags = MetaFlags.Read(words, 2, "EI");
        if (Refuses(flags))
            return;
        KeyEdit edit = flags.Has('x')
            ? flags.ExpiryOf('T').For(
                new KeyEdit(flags.Key) { Presence = KvPresence.Present, Flags = (uint)(flags.NumberOf('F') ?? 0) })
            : new KeyEdit(flags.Key, KvEdit.Delete);
        ClientResult result = await session.Store.EditAsync(edit with { Version = flags.NumberOf('C') })
            .ConfigureAwait(false);
        Answer(flags, result, "NF", "EX");
    }

    /// <summary><c>ma KEY FLAG...</c></summary>
    public async ValueTask CountAsync(Words words)
    {
        MetaFlags flags = MetaFlags.Read(words, 2, "E");
        string mode = flags.TokenOf('M') ?? "I";
        if (flags.Objection is "invalid flag" or "duplicate flag" or "bad token in command line format")
        {
            Connection.Write("CLIENT_ERROR invalid or duplicate flag\r\n");
            return;
        }
        if (Refuses(flags))
            return;
        if (mode is not ("I" or "i" or "+" or "D" or "d" or "-"))
        {
            Connection.Write("CLIENT_ERROR invalid mode for ma M token\r\n");
            return;
        }
        var edit = new KeyEdit(flags.Key, mode is "I" or "i" or "+" ? KvEdit.Add : KvEdit.Subtract)
        {
            Delta = flags.NumberOf('D') ?? 1,
            Version = flags.NumberOf('C'),
        };
        if (flags.Has('N'))
        {
            string first = (flags.NumberOf('J') ?? 0).ToString(CultureInfo.InvariantCulture);
            edit = flags.ExpiryOf('N').For(edit with { Value = Encoding.ASCII.GetBytes(first) });
        }
        ClientResult result = await ChangeOrMakeAsync(flags, edit).ConfigureAwait(false);
        if (result.IsOk && flags.Has('T'))
        {
            // A value that somebody has written meanwhile must not get this expiry.
            var touch = new KeyEdit(flags.Key, KvEdit.Touch) { Version = result.Index };
            ClientResult touched = await session.Store.EditAsync(flags.ExpiryOf('T').For(touch)).ConfigureAwait(false);
            // Any other error would say that nothing was counted.
            if (!touched.IsAnswer)
                result = touched with { Code = Code.OutcomeUnknown };
        }
        bool isOtherVersion = edit.Version > 0 && KeyEntry.Of(result)?.Version != edit.Version;
        if (result.IsConditionFailed && !isOtherVersion)
            Connection.Write("CLIENT_ERROR cannot increment or decrement non-numeric value\r\n");
        else if (result.IsOk)
            await TellNumberAsync(flags, result).ConfigureAwait(false);
        else
            Answer(flags, result, "NF", "EX");
    }

    /// <summary><c>me KEY</c></summary>
    public async ValueTask DescribeAsync(Words words)
    {
        MetaFlags flags = MetaFlags.Read(words, 2, "");
        if (Refuses(flags))
            return;
        ClientResult result = await session.Store.ReadAsync(flags.Key).ConfigureAwait(false);
        if (!result.IsSuccess)
            session.AnswerFailure(result, isQuiet: false);
        else if (KeyEntry.Of(result) is { } entry)
        {
            long? unreadSeconds = session.Reads.SecondsSince(flags.Key, entry.Version, Environment.TickCount64);
            Connection.Write(string.Create(
                CultureInfo.InvariantCulture,
                $"ME {Encoding.Latin1.GetString(words[1])} exp={SecondsLeft(entry)} la={unreadSeconds ?? 0} "
                    + $"cas={entry.Version} fetch={(unreadSeconds is null ? "no" : "yes")} cls=1 "
                    + $"size={entry.Value.Length}\r\n"));
        }
        else
            Connection.Write("EN\r\n");
    }

    /// <summary><c>mn</c></summary>
    public ValueTask NoOp()
    {
        Connection.Write("MN\r\n");
        return ValueTask.CompletedTask;
    }

    private bool Refuses(MetaFlags flags)
    {
        if (flags.Objection is null)
            return false;
        Connection.Write($"CLIENT_ERROR {flags.Objection}\r\n");
        return true;
    }

    private static long SecondsLeft(KeyEntry entry) => Exptime.SecondsLeftOf(entry) ?? -1;

    // For parts and numbers, version 0 is any version, and N makes a missing value whatever version was asked for.
    private async ValueTask<ClientResult> ChangeOrMakeAsync(MetaFlags flags, KeyEdit edit)
    {
        ClientResult result = await session.Store.EditAsync(edit.Version == 0 ? edit with { Version = null } : edit)
            .ConfigureAwait(false);
        if (!result.IsNotFound || !flags.Has('N'))
            return result;
        return await session.Store.EditAsync(edit with { Version = null, Presence = KvPresence.Absent })
            .ConfigureAwait(false);
    }

    private void Answer(
        MetaFlags flags, in ClientResult result, string absent, string refused, Func<char, long?>? numberOf = null)
    {
        if (!result.IsAnswer)
            session.AnswerFailure(result, isQuiet: false);
        else if (!result.IsOk)
            Connection.Write($"{(result.IsNotFound ? absent : refused)}{flags.Echo(numberOf)}\r\n");
        else if (!flags.IsQuiet)
            Connection.Write($"HD{flags.Echo(numberOf)}\r\n");
    }

    private async ValueTask TellNumberAsync(MetaFlags flags, ClientResult result)
    {
        if (flags.IsQuiet)
            return;
        KeyEntry? now = flags.Has('t')
            ? KeyEntry.Of(await session.Store.ReadAsync(flags.Key).ConfigureAwait(false))
            : null;
        Tell(result.Payload.Span, flags.Has('v'), flags.Echo(flag => flag switch
        {
            'c' => (long)result.Index,
            't' => now is null ? 0 : SecondsLeft(now),
            _ => null,
        }));
    }

    private void Tell(ReadOnlySpan<byte> value, bool withValue, string echo)
    {
        if (!withValue)
            Connection.Write($"HD{echo}\r\n");
        else if (_storage.HasRoomFor(value.Length))
        {
            Connection.Write(string.Create(CultureInfo.InvariantCulture, $"VA {value.Length}{echo}\r\n"));
            Connection.Write(value);
            Connection.Write("\r\n"u8);
        }
    }
}
