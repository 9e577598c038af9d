using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>Prints records, one per line. Disposing writes out the rest, so what precedes a damage is shown.</summary>
internal sealed class RecordPrinter : IDisposable
{
    private readonly LineBuffer _lines = new();
    private readonly Stream _output;
    private readonly RecordTable? _table;
    private readonly LogIndex? _commit;

    /// <param name="output">Where to.</param>
    /// <param name="table">The table, whose heads come first; null: JSON.</param>
    /// <param name="commit">Last index known to be committed; null: it is not known.</param>
    public RecordPrinter(Stream output, RecordTable? table, LogIndex? commit)
    {
        (_output, _table, _commit) = (output, table, commit);
        if (table is not null)
            _lines.Add(table.Head + "\n");
    }

    public void Print(in RecordHeader header, ReadOnlySpan<byte> payload, LoggedOutcome outcome)
    {
        if (_table is not null)
        {
            _lines.Add(_table.Row(header, payload, outcome));
            _lines.EndLine();
        }
        else
        {
            RecordJson.WriteFields(_lines.BeginObject(), header, payload, _commit, outcome);
            _lines.EndObject();
        }
        if (_lines.IsFull)
            _lines.MoveTo(_output);
    }

    public void Dispose() => _lines.MoveTo(_output);
}
