using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Gets the ids of idempotent producers. In a sharded store they come from this replica's own group, so that a group
/// that is down keeps no producer from the topics of the others. Thread-safe.
/// </summary>
/// <param name="client">The way to the store.</param>
/// <param name="ownStatus">The last status of this replica; null before the first.</param>
internal sealed class ProducerIds(RoutedClient client, Func<Status?> ownStatus)
{
    // No topic needs to have this name. Its slot decides which group gives out the id.
    private const string Name = "kafka-producers";

    // Enough names to meet a group's only slot.
    private const int NamesMax = 16 * ShardSlots.Count;

    /// <summary>A new id; or -1, and why there is none.</summary>
    public async Task<(long Id, string Failure)> TakeAsync()
    {
        string? ownName = await OwnNameAsync().ConfigureAwait(false);
        var step = new TopicStep { Kind = TopicStep.Types.Kind.NewProducer, Topic = ownName ?? Name };
        ClientResult result = await client.WriteAsync(TopicCommand.Write(step)).ConfigureAwait(false);
        if (!result.IsOk)
            return (-1, result.Message);
        long id = (long)TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0].Producer;
        // An id is unique in its group by its time. The slot in its lowest bits sets it apart from other groups'.
        return (client.IsSharded ? id - (id % ShardSlots.Count) + SlotOf(step.Topic) : id, "");
    }

    private static int SlotOf(string name) => ShardSlots.Of(Encoding.ASCII.GetBytes(name));

    private async Task<string?> OwnNameAsync()
    {
        if (ownStatus() is not { IsSharded: true } status)
            return null;
        if (client.Router.Routes.Layout is null)
            await client.Router.Routes.RefreshAsync().ConfigureAwait(false);
        if (client.Router.Routes.Layout is not { } layout || layout.Find(status.ClusterId) is not { } own)
            return null;
        return Enumerable.Range(0, NamesMax).Select(number => $"{Name}-{number}")
            .FirstOrDefault(name => layout[SlotOf(name)].Owner == own.Number);
    }
}
