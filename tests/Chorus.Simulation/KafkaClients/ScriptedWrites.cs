using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Faults that a script prepares for chosen writes of the doors. Each strikes once, in order.</summary>
internal sealed class ScriptedWrites(KafkaWorld world)
{
    private static readonly ClientResult NoResponse = new(Code.OutcomeUnknown, default, 0, "no response arrived", "");

    private readonly Queue<(Predicate<byte[]> Matches, Fault Fault)> _prepared = [];

    private delegate Task<ClientResult> Fault(Func<Task<ClientResult>> send);

    /// <summary>Whether all prepared faults have struck.</summary>
    public bool HasStruck => _prepared.Count == 0;

    /// <summary>The door gives up on the next matching write, which reaches the leader only after a delay.</summary>
    public void DelayRequest(Predicate<byte[]> matches, long micros) => Prepare(matches, send =>
    {
        world.Events.After(micros, () => world.Store.Watch(send()));
        return Task.FromResult(NoResponse);
    });

    /// <summary>The next matching write is applied, but the door learns that only after a delay.</summary>
    public void DelayResponse(Predicate<byte[]> matches, long micros) => Prepare(matches, async send =>
    {
        ClientResult result = await send();
        await world.DelayAsync(micros);
        return result;
    });

    /// <summary>The next matching write is applied, but the door never learns that.</summary>
    public void LoseResponse(Predicate<byte[]> matches) => Prepare(matches, async send =>
    {
        await send();
        return NoResponse;
    });

    /// <summary>Sends a command under the fault that waits for it. Returns null if there is no such fault.</summary>
    public Task<ClientResult>? TryStrike(byte[] command, Func<Task<ClientResult>> send) =>
        !HasStruck && _prepared.Peek().Matches(command) ? _prepared.Dequeue().Fault(send) : null;

    private void Prepare(Predicate<byte[]> matches, Fault fault) => _prepared.Enqueue((matches, fault));
}
