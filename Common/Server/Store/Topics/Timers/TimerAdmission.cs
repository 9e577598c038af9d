using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Store;

/// <summary>
/// Completes the steps that set timers with what only a leader knows: the first run of a cron timer, and the lag of
/// the log's time. It refuses a command if a cron timer has no run. Used by the leader's loop.
/// </summary>
/// <remarks>
/// The refusal comes after the sessions, so a write that another leader has applied gets its first response again,
/// even if this one lacks its time zone.
/// </remarks>
internal sealed class TimerAdmission(ReplicaContext replica, CronTimes cron) : IAdmissionCheck
{
    // A smaller lag is not worth writing the command anew.
    private const long BehindMicrosMin = 1_000;

    private const long WarningMicros = 60_000_000;

    private long _warnAtMicros;

    // For the command that was completed last, which is the next one to be admitted.
    private TimerObstacle? _refusal;

    /// <summary>The command to append in place of a valid one.</summary>
    public ReadOnlySpan<byte> Complete(ReadOnlySpan<byte> command, byte version)
    {
        _refusal = null;
        if (version < CommandVersions.Timers || !SetsTimers(new StoreCommand(command)))
            return command;
        TopicSteps steps = new StoreCommand(command).ReadTopicSteps()!;
        long behindMicros = replica.Time.BehindMicros;
        bool isChanged = false;
        foreach (TimerStep timer in steps.Steps.Where(step => step.Kind == Kind.Schedule).Select(step => step.Timer))
        {
            if (!timer.HasDelayMicros)
                WarnOfLag(behindMicros);
            if (timer.HasCron)
                _refusal = SetFirstRun(timer);
            else if (timer.HasDelayMicros && behindMicros >= BehindMicrosMin)
                Lengthen(timer, behindMicros);
            else
                continue;
            if (_refusal is not null)
                return command;
            isChanged = true;
        }
        return isChanged ? WithSteps(command, steps) : command;
    }

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (_refusal is not null)
            replica.Responder.Fail(target, Code.BadRequest, _refusal.Cause, _refusal.Cure);
        return _refusal is null;
    }

    private static bool SetsTimers(in StoreCommand command)
    {
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (steps.Field == TopicSteps.StepsFieldNumber && TopicCommand.KindOf(steps.Bytes) == Kind.Schedule)
                return true;
        }
        return false;
    }

    private void WarnOfLag(long behindMicros)
    {
        if (behindMicros <= LogClock.PauseMicrosMax || replica.Clock.MonotonicMicros < _warnAtMicros)
            return;
        _warnAtMicros = replica.Clock.MonotonicMicros + WarningMicros;
        replica.Logger.TimerSetInLag(replica.Options.Id, behindMicros / 60_000_000);
    }

    // A log that is behind runs faster until it has caught up, or jumps. Either would end the delay early.
    private void Lengthen(TimerStep timer, long behindMicros)
    {
        if (behindMicros > LogClock.DifferenceMaxMicros)
        {
            long wallMicros = TimerTimes.Of(replica.Time).WallMicros;
            timer.Wall = new WallDelay { FromMicros = wallMicros, UntilMicros = wallMicros + timer.DelayMicros };
        }
        long gainMicros = Math.Min(behindMicros, timer.DelayMicros / TimeNote.CorrectionPart);
        timer.DelayMicros = Math.Min(timer.DelayMicros + gainMicros, TimerRules.DelayMicrosMax);
    }

    // The other fields keep their bytes, so that no parser can differ on them.
    private static ReadOnlySpan<byte> WithSteps(ReadOnlySpan<byte> command, TopicSteps steps)
    {
        var output = new ArrayBufferWriter<byte>();
        var fields = new WireReader(command);
        for (int start = 0; fields.Read(); start = fields.Position)
        {
            if (fields.Field != KvCommand.TopicFieldNumber)
                output.Write(command[start..fields.Position]);
        }
        new KvCommand { Topic = steps.ToByteString() }.WriteTo(output);
        return output.WrittenSpan;
    }

    private TimerObstacle? SetFirstRun(TimerStep timer)
    {
        // One spelling, which older leaders can read, and with which a timer that is set again counts as unchanged.
        timer.Cron = CronTimes.WithShortNames(timer.Cron);
        timer.Zone = ZoneNames.Normalize(timer.Zone, cron.Knows);
        TimerObstacle? refusal = cron.FindNext(timer.Cron, timer.Zone, PresentMicros(), out long firstMicros);
        timer.FirstMicros = firstMicros;
        return refusal;
    }

    // By a log that lags, the timer would get a run from before it was set. But clocks that are far ahead of it may be
    // wrong, and by them the timer would silently skip all runs until then.
    private long PresentMicros()
    {
        var times = TimerTimes.Of(replica.Time);
        return times.FollowsClocks && replica.Time.Voters.Agreed() is { } agreed
            ? Math.Max(times.WallMicros, Math.Min(times.LogMicros, agreed.NotPassedMicros))
            : times.LogMicros;
    }
}
