using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Shards;

/// <summary>
/// Creates and deletes topics in the slots that move. <see cref="Ledger"/> checks that none moves away.
/// </summary>
internal sealed class TopicCreator(SimulatedStore store)
{
    private readonly SeededRandom _random = store.World.Random.Fork();
    private readonly ClientProcess _process = new(store, "op", store.Home);

    /// <summary>Goes on until told to stop, and deletes all topics then, so that every move can end.</summary>
    public async Task RunAsync(Func<bool> isOver)
    {
        var router = new ShardRouter(_process, ClientProcess.TimeoutMs);
        var messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString();
        while (!isOver())
        {
            // The key ends with the tag of its slot.
            string name = _random.Pick(store.Ledger.Slots).Keys[0].ToStringUtf8();
            TopicStep step = _random.Chance(0.4)
                ? new() { Kind = Kind.Publish, Topic = name, Messages = messages }
                : new() { Kind = Kind.Delete, Topic = name };
            await router.WriteAsync(TopicCommand.Write(step), default);
            await _process.DelayAsync(1 + _random.Exponential(20));
        }
        // A publish with an unknown outcome may still be on its way.
        await _process.DelayAsync(1_000);
        while (store.Groups.SelectMany(group => group.State.Topics.Topics).FirstOrDefault() is { } left)
        {
            await router.WriteAsync(
                TopicCommand.Write(new TopicStep { Kind = Kind.Delete, Topic = left.Name }), default);
            await _process.DelayAsync(10);
        }
    }
}
