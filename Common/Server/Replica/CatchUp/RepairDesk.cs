using System.ComponentModel;
using Chorus.Common.Log;

namespace Chorus.Common.Replica;

/// <summary>The earlier name of <see cref="RepairRequestHandler"/>.</summary>
/// <param name="options">Who it is.</param>
/// <param name="damaged">What was found.</param>
/// <param name="clients">The client socket.</param>
[Obsolete($"Use {nameof(RepairRequestHandler)}: it does the same.")]
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class RepairDesk(ReplicaOptions options, DamagedLog damaged, IClientTransport clients)
    : RepairRequestHandler(options, damaged, clients)
{
    /// <inheritdoc cref="RepairRequestHandler.DoWork"/>
    /// <remarks>Release 0.1.0 has declared it in this class.</remarks>
    public new void DoWork(string repair) => base.DoWork(repair);
}
