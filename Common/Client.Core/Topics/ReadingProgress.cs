using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// How far a <see cref="TopicReading"/> has delivered each partition. Its readers fetch ahead, so when the topic gets
/// more partitions, they are replaced by new ones that begin after the last pages that were delivered.
/// </summary>
internal sealed class ReadingProgress
{
    private readonly TopicReading _reading;
    private readonly TopicPosition _from;
    private readonly Dictionary<PartitionReader, Place> _places = [];
    private int _partitions;

    /// <param name="reading">Makes the readers.</param>
    /// <param name="topic">The description with which the readers were made.</param>
    /// <param name="from">Where reading has begun.</param>
    /// <param name="numbers">The partitions.</param>
    /// <param name="readers">One for each of them.</param>
    public ReadingProgress(
        TopicReading reading, TopicInfo topic, TopicPosition from, int[] numbers, PartitionReader[] readers)
    {
        _reading = reading;
        _from = from;
        _partitions = topic.Partitions.Count;
        foreach ((int number, PartitionReader reader) in numbers.Zip(readers))
            _places[reader] = Place.Of(number, reader);
    }

    /// <summary>Starts the readers that have messages to deliver before a boundary. None may be running.</summary>
    public void Begin(PartitionPoll poll, TopicBoundary? boundary)
    {
        foreach ((PartitionReader reader, Place place) in _places)
        {
            reader.BoundaryOffset = boundary.EndOf(place.Partition);
            Continue(poll, reader);
        }
    }

    /// <summary>Takes the next page, which counts as delivered.</summary>
    /// <param name="poll">The running readers.</param>
    /// <param name="untilMicros">A partition ends before its first message of this time or a later one.</param>
    public async ValueTask<List<StoredMessage>> NextPageAsync(PartitionPoll poll, long untilMicros)
    {
        (PartitionReader reader, List<StoredMessage> page) = (await poll.NextAsync().ConfigureAwait(false))!.Value;
        if (page.RemoveAll(message => message.TimeMicros >= untilMicros) > 0)
            reader.Until = Math.Min(reader.Until, reader.Next);
        Place place = _places[reader] = Place.Of(_places[reader].Partition, reader);
        if (place.Next > place.Until)
            page.RemoveAll(message => (ulong)message.Offset >= place.Until);
        Continue(poll, reader);
        return page;
    }

    /// <summary>The topic has got more partitions.</summary>
    public void Follow(TopicInfo grown, bool addsPartitions)
    {
        List<Place> places = [.. _places.Values];
        for (int number = _partitions; addsPartitions && number < grown.Partitions.Count; number++)
            places.Add(new Place(number, Next: 0, Until: ulong.MaxValue, BeginsAnywhere: false));
        _partitions = grown.Partitions.Count;
        _places.Clear();
        foreach (Place place in places)
        {
            TopicPosition from = _from with { IsBeginning = place.BeginsAnywhere };
            PartitionReader reader = _reading.ReaderOf(grown, place.Partition, place.Next, from);
            reader.Until = place.Until;
            _places[reader] = place;
        }
    }

    private static void Continue(PartitionPoll poll, PartitionReader reader)
    {
        if (reader.Next < Math.Min(reader.Until, reader.BoundaryOffset))
            poll.Add(reader);
    }

    private readonly record struct Place(int Partition, ulong Next, ulong Until, bool BeginsAnywhere)
    {
        public static Place Of(int partition, PartitionReader reader) =>
            new(partition, reader.Next, reader.Until, reader.BeginsAnywhere);
    }
}
