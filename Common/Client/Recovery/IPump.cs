using Chorus.Common.Transfer;

namespace Chorus.Common.Recovery;

/// <summary>Lets a thread wait for the messages of transfer ports: a <see cref="Pump"/>, or the simulator.</summary>
internal interface IPump
{
    /// <inheritdoc cref="Pump.Transport"/>
    ITransferClientTransport Transport { get; }

    /// <inheritdoc cref="Pump.WorkUntil"/>
    void WorkUntil(Func<bool> isOver, Action work, Func<long> nextMicros);
}
