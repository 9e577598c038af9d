using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Notices when the clocks of voters step ahead of the log's time, as they do when a paused machine resumes. Used by
/// the loop's thread.
/// </summary>
/// <remarks>
/// For each voter it keeps the usual lead of its clock over the log's time: the log's lag, plus the error of that
/// clock. A step is the lead beyond that. So a step never includes an older lag, and it ends by itself when the time
/// has jumped, whether this node or another leader has made the jump. A clock that was behind and is corrected has not
/// stepped.
/// </remarks>
internal sealed class ClockSteps(VoterClocks voters)
{
    /// <summary>A smaller step is an ordinary correction, which must end no session and no lock.</summary>
    public const long StepMicrosMin = 20 * 60_000_000L;

    // A message that has waited for hours makes its sender's clock seem set back, and the next one would then look like
    // a step. So a much lower lead counts only when a message confirms it this much later.
    private const long ConfirmationMicros = 2_000_000;

    private readonly Dictionary<NodeId, Lead> _leads = [];

    /// <summary>The largest step that the clocks of a majority have made; 0 if there is none.</summary>
    public long OfMajorityMicros => voters.ReachedByMajority(voter => MicrosOf(voter)) ?? 0;

    /// <summary>The step of one voter's clock; 0 if there is none, or the clock is not known.</summary>
    public long MicrosOf(NodeId voter) => _leads.GetValueOrDefault(voter)?.StepMicros ?? 0;

    /// <summary>Compares all clocks with the time of the log.</summary>
    public void Measure(long logMicros)
    {
        foreach (NodeId known in _leads.Keys)
        {
            if (!voters.All.Contains(known))
                _leads.Remove(known);
        }
        foreach (NodeId voter in voters.All)
        {
            Lead? lead = _leads.GetValueOrDefault(voter);
            lead?.StepMicros = 0;
            if (voters.ClockOf(voter) is not { } wallMicros)
                continue;
            long leadMicros = Math.Max(0, wallMicros - logMicros);
            if (lead is null)
                _leads[voter] = new Lead { UsualMicros = leadMicros };
            else
                lead.Update(leadMicros, voters.HeardAtMicros(voter) ?? 0);
        }
    }

    /// <summary>The time does not jump by a step of the majority, which thus becomes a part of the lag.</summary>
    public void TakeAsLag(long stepMicros)
    {
        foreach (Lead lead in _leads.Values)
            lead.UsualMicros += stepMicros;
    }

    private sealed class Lead
    {
        private long? _lowerSinceMicros;

        public long UsualMicros { get; set; }

        public long StepMicros { get; set; }

        public void Update(long leadMicros, long heardAtMicros)
        {
            long changeMicros = leadMicros - UsualMicros;
            if (changeMicros < -LogClock.DifferenceMaxMicros)
            {
                _lowerSinceMicros ??= heardAtMicros;
                if (heardAtMicros - _lowerSinceMicros < ConfirmationMicros)
                    return;
            }
            _lowerSinceMicros = null;
            if (changeMicros >= StepMicrosMin)
                StepMicros = changeMicros;
            else
                UsualMicros = leadMicros;
        }
    }
}
