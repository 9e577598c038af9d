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

    private static readonly PlainText Printable = new("\t");

    private readonly LineBuffer _lines = new();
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
        _lines.Clear();
        if (topics.Answer.IsJson)
            _json.Add(_lines, topic, page);
        else if (topics.Answer.IsCsv)
            MessageRows.Add(_lines, topic, page);
        else
            page.ForEach(message => AddValue(topic, message));
        Task<bool> write = Task.Run(() => topics.Terminal.TryPrint(_lines, _pipe), CancellationToken.None);
        await ((Task)write).WaitAsync(topics.Stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await ((Task)write).WaitAsync(LastWrite).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return write.IsCompleted && await write.ConfigureAwait(false);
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
            _lines.Add($"{topic}\t");
        if (topics.Text.IsHex)
            _lines.Add(topics.Text.Show(value));
        else if (!topics.Terminal.IsOutputTerminal || Printable.Matches(value))
            _lines.Add(value);
        else
        {
            _lines.Add(string.Join('\t', topics.Text.Show(value).Split('\t').Select(KeyText.Printable)));
            if (!_hasReplaced)
                topics.Warn("note: control characters and invalid UTF-8 are replaced; -o json and -hex are exact");
            _hasReplaced = true;
        }
        _lines.EndLine();
    }
}
