using System.Text.Json;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Testing;

internal sealed record Add(string Name, long Amount);

/// <summary>Sums by name: the state machine of these tests.</summary>
internal sealed class Tally : StateMachine<Add, string, long>
{
    private SortedDictionary<string, long> _sums = new(StringComparer.Ordinal);

    /// <summary>Whether the state began with a snapshot.</summary>
    public bool IsRestored { get; private set; }

    public override long Apply(Add command, LogEntry entry)
    {
        if (command.Amount == 13)
            throw new InvalidOperationException("13 is no amount");
        return _sums[command.Name] = _sums.GetValueOrDefault(command.Name) + command.Amount;
    }

    public override long Query(string name) => _sums[name];

    public override byte[] WriteSnapshot() => JsonSerializer.SerializeToUtf8Bytes(_sums);

    public override void ReadSnapshot(byte[] snapshot)
    {
        _sums = new(JsonSerializer.Deserialize<Dictionary<string, long>>(snapshot)!, StringComparer.Ordinal);
        IsRestored = true;
    }
}
