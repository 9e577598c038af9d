using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Past;

/// <summary>The files of one machine, as a source that may show only a part of them.</summary>
internal sealed class ModelSource
{
    private readonly IStorage _storage;
    private readonly LogView _view = new();
    private readonly PastLog _log;

    public ModelSource(string name, IStorage storage, LogExtent extent, SeededRandom random)
    {
        (Name, _storage, Whole) = (name, storage, extent);
        _log = new PastLog(storage, _view, () => "", random.Pick([1, 300, 5_000]));
        _view.Show(extent);
    }

    public string Name { get; }

    public LogExtent Whole { get; }

    /// <summary>Shows an earlier state of the log. The limit must not go back once it was read.</summary>
    public void ShowUpTo(ulong last)
    {
        if (last < Whole.First.Value || last >= Whole.Limit.Index.Value)
        {
            _view.Show(Whole);
            return;
        }
        using var reader = new LogReader(_storage);
        _view.Show(Whole with
        {
            Limit = reader.HeaderAt(Whole, new LogIndex(last))!.Value,
            Segments = [.. Whole.Segments.Where(segment => segment.First <= last)],
        });
    }

    public PastSource ToSource() => new(Name, (query, _) =>
    {
        Response response = _log.Answer(query);
        return new(new ClientResult(response.Code, response.Payload.Memory, 0, response.Message, response.Cure));
    });
}

/// <summary>Sources that answer at once and are not waited for, so every question ends on the calling thread.</summary>
internal sealed class ModelServers(ShardLayout? layout, Func<ShardGroup?, (ulong End, ModelSource[] Sources)> logOf)
    : IPastServers
{
    public TimeProvider Time { get; } = new EndOfTime();

    public ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation) => new(new PastStore(layout));

    public ValueTask<PastSources> OpenAsync(
        ShardGroup? group, byte[] key, Moment? until, CancellationToken cancellation)
    {
        (ulong end, ModelSource[] sources) = logOf(group);
        return sources.Length == 0
            ? throw new PastException(PastError.Unavailable, "the group is switched off", "")
            : new(new PastSources(Guid.Empty, end, [.. sources.Select(one => one.ToSource())], Time) { Group = group });
    }

    private sealed class EndOfTime : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.MaxValue;

        public override long GetTimestamp() => 0;
    }
}
