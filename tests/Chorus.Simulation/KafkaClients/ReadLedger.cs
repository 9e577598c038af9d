using Chorus.Simulation.Checks;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Checks that a group, or a consumer without one, gets every message that exists.</summary>
internal sealed class ReadLedger(KafkaWorld world, string name)
{
    private const long PatienceMicros = 15_000_000;

    private readonly HashSet<StoredMessage> _handled = [];

    public string Name => name;

    /// <summary>Its application has got messages, or may miss them for a reason that the design page names.</summary>
    public void Handle(IEnumerable<StoredMessage> messages) => _handled.UnionWith(messages);

    public bool HasHandled(StoredMessage message) => _handled.Contains(message);

    /// <summary>Waits until it has got all that the topic has now. The topic must stay meanwhile.</summary>
    public async Task CatchUpAsync(Func<Task> pass)
    {
        long deadlineMicros = world.Events.Now + PatienceMicros;
        foreach ((int partition, List<StoredMessage> messages) in world.Messages.Contents.Copy().Partitions.Index())
        {
            while (messages.FindIndex(message => !_handled.Contains(message)) is >= 0 and int offset)
            {
                if (world.Events.Now > deadlineMicros)
                    throw new Violation("no message is skipped", $"{name} misses {offset} of partition {partition}");
                await pass();
            }
        }
    }
}
