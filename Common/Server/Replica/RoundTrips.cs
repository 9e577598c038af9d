using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Measures how long each member takes to answer a leader's heartbeat.</summary>
internal sealed class RoundTrips(IClock clock)
{
    // Longer than the last limit of a histogram, at the usual interval of heartbeats.
    private const int RoundsMax = 64;

    private readonly Dictionary<NodeId, Trip> _trips = [];

    private sealed class Trip
    {
        public readonly DurationHistogram Durations = DurationHistogram.OfShort();
        public readonly (ulong Round, long AtMicros)[] Sent = new (ulong, long)[RoundsMax];
    }

    /// <summary>A message leaves.</summary>
    public void Sent(Message message)
    {
        if (message is not HeartbeatRequest beat)
            return;
        if (!_trips.TryGetValue(beat.To, out Trip? trip))
            _trips[beat.To] = trip = new Trip();
        trip.Sent[beat.Round % RoundsMax] = (beat.Round, clock.MonotonicMicros);
    }

    /// <summary>A message has come.</summary>
    public void Received(Message message)
    {
        if (message is not HeartbeatResponse answer || !_trips.TryGetValue(answer.From, out Trip? trip))
            return;
        ref (ulong Round, long AtMicros) sent = ref trip.Sent[answer.Round % RoundsMax];
        if (sent.Round != answer.Round || sent.AtMicros == 0)
            return;
        trip.Durations.Add(clock.MonotonicMicros - sent.AtMicros);
        sent.AtMicros = 0;
    }

    /// <summary>What was measured of a member; null: nothing.</summary>
    public DurationHistogram? Of(NodeId member) => _trips.GetValueOrDefault(member)?.Durations;

    /// <summary>Forgets those who are no members.</summary>
    public void Retain(Configuration configuration)
    {
        foreach (NodeId id in _trips.Keys.Where(id => configuration.Find(id) is null).ToArray())
            _trips.Remove(id);
    }
}
