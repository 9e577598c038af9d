using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Doors;

/// <summary>
/// One connection of a client of memcached. Its requests take effect in their order, each before the next is begun.
/// </summary>
internal sealed class MemcachedSession
{
    /// <summary>What clients take the server for: libmemcached wants three numbers, the first not 0.</summary>
    public const string Version = "1.6.40";

    /// <summary>Longest key.</summary>
    public const int KeyBytesMax = 250;

    /// <summary>Longest value.</summary>
    public const int ValueBytesMax = 1 << 20;

    private const int LineBytesMax = 2_048;
    // Some thousand keys at once.
    private const int GetLineBytesMax = 1 << 20;
    private const byte BinaryMagic = 0x80;
    private const long BinaryWarningPauseMs = 60_000;
    private const string BadFormat = "CLIENT_ERROR bad command line format\r\n";

    private readonly DoorConnection _connection;
    private readonly KvClient _store;
    private readonly DoorCounters _counters;
    private readonly ILogger _logger;
    private readonly StorageCommands _storage;
    private readonly MetaCommands _meta;
    private readonly ServerCommands _server;
    private bool _hasSpokenText;

    public MemcachedSession(
        DoorConnection connection, KvClient store, MemcachedOptions options, DoorCounters counters, RecentReads reads,
        ILogger logger)
    {
        (_connection, _store, _counters, Reads, _logger) = (connection, store, counters, reads, logger);
        _storage = new StorageCommands(this);
        _meta = new MetaCommands(this);
        _server = new ServerCommands(this, options);
    }

    /// <summary>The connection.</summary>
    public DoorConnection Connection => _connection;

    /// <summary>The store.</summary>
    public KvClient Store => _store;

    /// <summary>What the door has counted.</summary>
    public DoorCounters Counters => _counters;

    /// <summary>What the clients of the door have read.</summary>
    public RecentReads Reads { get; }

    /// <summary>Whether the connection is to end.</summary>
    public bool IsOver { get; set; }

    /// <summary>Serves it to its end.</summary>
    public async Task RunAsync()
    {
        Func<ReadOnlyMemory<byte>, int> lengthMax = LengthMaxOf;
        while (!IsOver && await _connection.ReadLineAsync(lengthMax).ConfigureAwait(false) is { } line)
        {
            if (!line.IsEmpty && RefusesBinary(line.Span[0]))
                break;
            _hasSpokenText = true;
            await DoAsync(Words.Of(line)).ConfigureAwait(false);
            await _connection.FlushMuchAsync().ConfigureAwait(false);
        }
        await _connection.FlushAsync().ConfigureAwait(false);
    }

    /// <summary>Says that a line makes no sense.</summary>
    public void AnswerBadFormat() => _connection.Write(BadFormat);

    /// <summary>
    /// Says why the store has not done what was asked. Where nobody waits for an answer, the connection ends instead: a
    /// line that was not asked for would be taken for the next answer.
    /// </summary>
    public void AnswerFailure(in ClientResult result, bool isQuiet)
    {
        bool isUnknown = result.Code == Code.OutcomeUnknown;
        string why = isUnknown ? "outcome unknown"
            : result.Code == Code.TooLarge ? "object too large for cache"
            : RefusalReason.IsMemoryFull(result.Code, result.Payload.Span) ? "out of memory storing object"
            : OneLine($"{result.Message}. {result.Cure}");
        IsOver |= isUnknown;
        AnswerFailure($"SERVER_ERROR {why}", isQuiet);
    }

    /// <summary>The same for a sound request that the door itself refuses.</summary>
    public void AnswerFailure(string line, bool isQuiet)
    {
        if (isQuiet)
        {
            IsOver = true;
            Interlocked.Increment(ref _counters.LostWrites);
            _logger.WriteLost("-memcached", line);
        }
        else
            _connection.Write($"{line}\r\n");
    }

    private static string OneLine(string text) =>
        string.Concat(text.Select(letter => letter is >= ' ' and <= '~' ? letter : '?')).Trim();

    // As in memcached, the first byte of a connection decides its protocol.
    private bool RefusesBinary(byte first)
    {
        if (_hasSpokenText || first != BinaryMagic)
            return false;
        long now = Environment.TickCount64;
        long next = Interlocked.Read(ref _counters.NextBinaryWarningMs);
        if (now >= next
            && Interlocked.CompareExchange(ref _counters.NextBinaryWarningMs, now + BinaryWarningPauseMs, next) == next)
            _logger.BinaryProtocolRefused();
        return true;
    }

    // A client of the binary protocol never ends its line: it fails at once, not by a time-out.
    private int LengthMaxOf(ReadOnlyMemory<byte> line) =>
        RefusesBinary(line.Span[0]) ? 0
        : line.Span.StartsWith("get "u8) || line.Span.StartsWith("gets "u8) || line.Span.StartsWith("gat"u8)
            ? GetLineBytesMax
            : LineBytesMax;

    private ValueTask DoAsync(Words words)
    {
        if (words.Count == 0)
        {
            AnswerBadFormat();
            return ValueTask.CompletedTask;
        }
        string command = words[0].Length <= 16 ? Encoding.ASCII.GetString(words[0]) : "";
        return command switch
        {
            "get" or "gets" => _storage.GetAsync(words, withVersion: command == "gets"),
            "gat" or "gats" => _storage.GetAndTouchAsync(words, withVersion: command == "gats"),
            "set" or "add" or "replace" or "append" or "prepend" or "cas" => _storage.StoreAsync(command, words),
            "delete" => _storage.DeleteAsync(words),
            "incr" or "decr" => _storage.CountAsync(words, command == "incr" ? KvEdit.Add : KvEdit.Subtract),
            "touch" => _storage.TouchAsync(words),
            "mg" => _meta.GetAsync(words),
            "ms" => _meta.SetAsync(words),
            "md" => _meta.DeleteAsync(words),
            "ma" => _meta.CountAsync(words),
            "me" => _meta.DescribeAsync(words),
            "mn" => _meta.NoOp(),
            _ => _server.DoAsync(command, words),
        };
    }
}
