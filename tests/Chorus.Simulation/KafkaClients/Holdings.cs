using Chorus.Simulation.Checks;

namespace Chorus.Simulation.KafkaClients;

/// <summary>What a client holds: a row of the table in docs/design/client-state.md.</summary>
internal enum Holding
{
    /// <summary>An idle producer's next sequence.</summary>
    Sequence,

    /// <summary>A batch that is sent, and not acknowledged.</summary>
    Batch,

    /// <summary>The fetch position of a consumer without a group.</summary>
    Position,

    /// <summary>A member's position, and the offset that it has committed.</summary>
    Offset,

    /// <summary>A member's id and generation.</summary>
    Generation,

    /// <summary>A commit that is sent, and not answered.</summary>
    Commit,
}

/// <summary>What happens meanwhile: a column of that table.</summary>
internal enum Change
{
    /// <summary>The topic is deleted and created.</summary>
    Recreation,

    /// <summary>It gets more partitions.</summary>
    Growth,

    /// <summary>The cluster is lost, and restored from an older backup.</summary>
    Restore,

    /// <summary>It is lost, and begins empty.</summary>
    EmptyRestart,

    /// <summary>The store drops what it knows of the client.</summary>
    Eviction,

    /// <summary>The replica with the client's connection stands still, and wakes later.</summary>
    Pause,
}

/// <summary>Counts a cell of the table when a client has gone on after it.</summary>
internal sealed class Holdings(Situations seen)
{
    private readonly List<Situation> _open = [];

    /// <summary>The client holds something during a change.</summary>
    public void Hold(Holding holding, Change change) => _open.Add(Enum.Parse<Situation>($"{holding}Over{change}"));

    /// <summary>A request of the client has succeeded.</summary>
    public void GoOn()
    {
        _open.ForEach(seen.Note);
        _open.Clear();
    }
}
