using System.Buffers;
using System.Text;
using System.Text.Unicode;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Prints pages of messages, one line for each message and one write for each page.</summary>
/// <param name="topics">The terminal and the format.</param>
/// <param name="count">How many messages are wanted.</param>
/// <param name="namesTopics">Whether each line names its topic.</param>
internal sealed class MessagePrinter(TopicOperations topics, long count = long.MaxValue, bool namesTopics = false)
    : IDisposable
{
    // After Ctrl-C, a write that takes longer is abandoned.
    private static readonly TimeSpan LastWrite = TimeSpan.FromSeconds(1);

    // The control characters except tab, and the first byte of those above 127.
    private static readonly SearchValues<byte> Suspect = SearchValues.Create(
        [.. Enumerable.Range(0, 32).Where(code => code != '\t').Select(code => (byte)code), (byte)0x7F, (byte)0xC2]);

    private readonly ArrayBufferWriter<byte> _lines = new();
    private readonly MessageLines _json = new(namesTopics, topics.Text.IsHex);
    private readonly SemaphoreSlim _turn = new(1);
    private readonly OutputPipe? _pipe = topics.Terminal.OpenPipe();
    private bool _hasReplaced;
    private bool _hasNotedTombstone;
    private long _printed;
    private bool _isClosed;
    private ChorusException? _refusal;

    /// <summary>Whether no more messages are wanted.</summary>
    public bool IsDone => _isClosed || _printed == count || _refusal is not null;

    /// <summary>
    /// Cuts a page, which may be empty, to what is still wanted and can be printed, and prints it. Thread-safe.
    /// </summary>
    /// <returns>False if the reader of the output has closed it.</returns>
    public async Task<bool> PrintAsync(string topic, List<StoredMessage> page)
    {
        await _turn.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            int wanted = _refusal is null ? (int)Math.Min(page.Count, count - _printed) : 0;
            int broken = page.FindIndex(0, wanted, BreaksLine);
            if (broken >= 0)
            {
                _refusal = Answer.LineBreakIn(
                    $"the message at offset {page[broken].Offset} of partition {page[broken].Partition} of {topic}");
                wanted = broken;
            }
            page.RemoveRange(wanted, page.Count - wanted);
            _isClosed = _isClosed || !await WriteAsync(topic, page).ConfigureAwait(false);
            _printed += wanted;
            return !_isClosed;
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Throws if it has stopped at a message that it cannot print. Call it after the last commit.</summary>
    public void EnsureComplete()
    {
        if (_refusal is not null && !_isClosed)
            throw _refusal;
    }

    public void Dispose() => _turn.Dispose();

    private static ReadOnlySpan<byte> ValueOf(StoredMessage message) =>
        message.Field(TopicMessage.ValueFieldNumber).GetValueOrDefault().Span;

    private bool BreaksLine(StoredMessage message) =>
        !topics.Answer.IsJson && !topics.Answer.IsCsv && !topics.Text.IsHex && !topics.Terminal.IsOutputTerminal
        && ValueOf(message).Contains((byte)'\n');

    private async Task<bool> WriteAsync(string topic, List<StoredMessage> page)
    {
        if (page.Count == 0)
            return _pipe is not { IsClosed: true };
        _lines.ResetWrittenCount();
        if (topics.Answer.IsJson)
            _json.Add(_lines, topic, page);
        else if (topics.Answer.IsCsv)
            MessageRows.Add(_lines, topic, page);
        else
            page.ForEach(message => AddValue(topic, message));
        Task<bool> write = Task.Run(Write, CancellationToken.None);
        await ((Task)write).WaitAsync(topics.Stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await ((Task)write).WaitAsync(LastWrite).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return write.IsCompleted && await write.ConfigureAwait(false);
    }

    private static bool IsPrintable(ReadOnlySpan<byte> value)
    {
        for (ReadOnlySpan<byte> rest = value; rest.IndexOfAny(Suspect) is >= 0 and var at; rest = rest[(at + 1)..])
        {
            if (rest[at..] is not [0xC2, >= 0xA0, ..])
                return false;
        }
        return Utf8.IsValid(value);
    }

    private bool Write()
    {
        if (_pipe is not null)
            return _pipe.TryWrite(_lines.WrittenSpan);
        topics.Terminal.OutBytes.Write(_lines.WrittenSpan);
        topics.Terminal.OutBytes.Flush();
        return true;
    }

    private void AddValue(string topic, StoredMessage message)
    {
        ReadOnlySpan<byte> value = ValueOf(message);
        if (!_hasNotedTombstone && message is { IsCompacted: true, IsTombstone: true })
        {
            topics.Warn("note: a tombstone is printed as an empty line; -o json shows keys and tombstones");
            _hasNotedTombstone = true;
        }
        if (namesTopics)
            Encoding.UTF8.GetBytes($"{topic}\t", _lines);
        if (topics.Text.IsHex)
            Encoding.UTF8.GetBytes(topics.Text.Show(value), _lines);
        else if (!topics.Terminal.IsOutputTerminal || IsPrintable(value))
            _lines.Write(value);
        else
        {
            string line = string.Join('\t', topics.Text.Show(value).Split('\t').Select(KeyText.Printable));
            Encoding.UTF8.GetBytes(line, _lines);
            if (!_hasReplaced)
                topics.Warn("note: control characters and invalid UTF-8 are replaced; -o json and -hex are exact");
            _hasReplaced = true;
        }
        _lines.Write("\n"u8);
    }
}
