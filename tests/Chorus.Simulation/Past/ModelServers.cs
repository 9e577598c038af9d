using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Nodes;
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

    /// <summary>The replicas and Loggers whose files are intact.</summary>
    public static ModelSource[] Of(
        IEnumerable<SimulatedNode> nodes, IEnumerable<SimulatedLogger> loggers, SeededRandom random) =>
    [
        .. from node in nodes
           where node is { IsRetired: false, IsImpaired: false, IsDamaged: false, IsOldCopy: false }
           where node.Process is { IsUp: true, View.Extent: not null }
           select new ModelSource(node.Name, node.Storage, node.Process!.View.Extent!, random),
        .. from logger in loggers
           where logger is { IsImpaired: false, IsDamaged: false, Process.View.Extent: not null }
           select new ModelSource(logger.Name, logger.Storage, logger.Process!.View.Extent!, random),
    ];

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

    /// <summary>Whether a note says that the log's time was wrong, or has jumped.</summary>
    public bool TellsOfClockTrouble()
    {
        using var reader = new LogReader(_storage);
        for (var walk = new LogWalk(reader, Whole, Whole.First, Whole.Limit.Index.Next); walk.Read();)
        {
            if (TimeNote.Read(walk.Header.Kind, walk.Payload) is { TellsOfTrouble: true })
                return true;
        }
        return false;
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
    private readonly TimeProvider _time = new EndOfTime();

    /// <summary>Hears that a question needs a time closed. The question then fails, and may be asked again.</summary>
    public Action<ShardGroup?, long>? Close { get; init; }

    public ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation) => new(new PastStore(layout));

    public ValueTask<PastSources> OpenAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
    {
        (ulong end, ModelSource[] sources) = logOf(group);
        if (sources.Length == 0)
            throw new PastException(PastError.Unavailable, "the group is switched off", "");
        return new(new PastSources(Guid.Empty, end, [.. sources.Select(one => one.ToSource())], _time)
        {
            Group = group,
            AskEnd = (closesMicros, _) =>
            {
                Close?.Invoke(group, closesMicros);
                return new(new ClientResult(Code.Overloaded, default, 0, "the leader has yet to respond", ""));
            },
        });
    }

    private sealed class EndOfTime : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.MaxValue;

        public override long GetTimestamp() => 0;
    }
}
