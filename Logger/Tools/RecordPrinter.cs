using System.Text;
using System.Text.Json;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>Prints records, one per line. Disposing writes out the rest, so what precedes a damage is shown.</summary>
internal sealed class RecordPrinter : IDisposable
{
    private const int BufferBytes = 64 << 10;

    private readonly BufferedStream _output;
    private readonly Utf8JsonWriter _json;
    private readonly RecordTable? _table;
    private readonly LogIndex? _commit;

    /// <param name="output">Where to.</param>
    /// <param name="table">The table, whose heads come first; null: JSON.</param>
    /// <param name="commit">Last index known to be committed; null: it is not known.</param>
    public RecordPrinter(Stream output, RecordTable? table, LogIndex? commit)
    {
        (_output, _table, _commit) = (new BufferedStream(output, BufferBytes), table, commit);
        _json = new Utf8JsonWriter(_output, RecordJson.Options);
        if (table is not null)
            _output.Write(Encoding.UTF8.GetBytes(table.Head + "\n"));
    }

    public void Print(in RecordHeader header, ReadOnlySpan<byte> payload, LoggedOutcome outcome)
    {
        if (_table is not null)
        {
            _output.Write(Encoding.UTF8.GetBytes(_table.Row(header, payload, outcome) + "\n"));
            return;
        }
        RecordJson.Write(_json, header, payload, _commit, outcome);
        _json.Flush();
        _json.Reset();
        _output.WriteByte((byte)'\n');
    }

    public void Dispose()
    {
        _json.Dispose();
        _output.Dispose();
    }
}
