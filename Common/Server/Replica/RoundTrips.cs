using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Measures how long each member takes to answer a leader's heartbeat.</summary>
internal sealed class RoundTrips(IClock clock)
{
    // While so many rounds are under way, further ones are not timed.
    private const int RoundsMax = 64;
    private const long SlowMicros = 150_000;

    private readonly Dictionary<NodeId, Trip> _trips = [];

    private sealed class Trip
    {
        public readonly DurationHistogram Durations = DurationHistogram.OfShort();
        public readonly SlownessWatch Slowness = new(SlowMicros);
        public readonly (ulong Round, long AtMicros)[] Sent = new (ulong, long)[RoundsMax];
        public Term Term;
        public ulong Answered;
        public long FirstAnswerMicros;
    }

    /// <summary>A message leaves.</summary>
    public void Sent(Message message)
    {
        if (message is not HeartbeatRequest beat)
            return;
        if (!_trips.TryGetValue(beat.To, out Trip? trip))
            _trips[beat.To] = trip = new Trip();
        if (beat.Term != trip.Term)
        {
            Array.Clear(trip.Sent);
            (trip.Term, trip.Answered) = (beat.Term, 0);
        }
        ref (ulong Round, long AtMicros) sent = ref trip.Sent[beat.Round % RoundsMax];
        if (sent.Round <= trip.Answered)
            sent = (beat.Round, clock.MonotonicMicros);
    }

    /// <summary>A message has come.</summary>
    public void Received(Message message)
    {
        if (message is not HeartbeatResponse answer || !_trips.TryGetValue(answer.From, out Trip? trip))
            return;
        if (answer.Term != trip.Term)
            return;
        // A member's first responses in a term wait for its disk, and say nothing of its link.
        if (trip.Answered == 0)
            trip.FirstAnswerMicros = clock.MonotonicMicros;
        trip.Answered = Math.Max(trip.Answered, answer.Round);
        ref (ulong Round, long AtMicros) sent = ref trip.Sent[answer.Round % RoundsMax];
        if (sent.Round != answer.Round || sent.AtMicros == 0)
            return;
        long now = clock.MonotonicMicros;
        if (sent.AtMicros >= trip.FirstAnswerMicros)
        {
            trip.Durations.Add(now - sent.AtMicros);
            trip.Slowness.Add(now - sent.AtMicros, now);
        }
        sent.AtMicros = 0;
    }

    /// <summary>Whether the link to a member is slow; null: nothing was sent to it.</summary>
    public SlownessWatch? SlownessOf(NodeId member) => _trips.GetValueOrDefault(member)?.Slowness;

    /// <summary>What was measured of a member; null: nothing.</summary>
    public DurationHistogram? Of(NodeId member) => _trips.GetValueOrDefault(member)?.Durations;

    /// <summary>Forgets those who are no members.</summary>
    public void Retain(Configuration configuration)
    {
        foreach (NodeId id in _trips.Keys.Where(id => configuration.Find(id) is null).ToArray())
            _trips.Remove(id);
    }
}
