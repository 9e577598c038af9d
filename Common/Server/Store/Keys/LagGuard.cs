using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Store;

/// <summary>
/// Refuses what would be wrong if the voters' clocks are right, while the log's time is far behind them: new messages
/// would get an old date, and expired keys would be served. The cluster cannot tell a long pause from wrong clocks, so
/// it deletes nothing either. See "A large lag" in <c>docs/design/time.md</c>.
/// </summary>
internal sealed class LagGuard(ReplicaContext replica, KeyMachine keys) : IAdmissionCheck
{
    private const string Cure = "If the clocks are wrong, correct them. If they are right, run Client accept-clocks, "
        + "which first says what will expire";

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        long lagMicros = replica.Time.UnconfirmedLagMicros;
        if (lagMicros == 0)
            return true;
        var write = new StoreCommand(command);
        if (HasMessages(write))
            return Refuse(target, lagMicros, "a new message would get an old date");
        if (write.Part == StorePart.Keys && DependsOnExpiry(write))
            return Refuse(target, lagMicros, "this write concerns a key that has expired by the clocks, or would have");
        return true;
    }

    /// <summary>Why the answer to a query must not be sent; null if it may.</summary>
    public Denial? CheckAnswer(ReadOnlySpan<byte> query, ReadOnlySpan<byte> answer)
    {
        long lagMicros = replica.Time.UnconfirmedLagMicros;
        if (lagMicros == 0)
            return null;
        var read = new StoreCommand(query);
        bool showsExpired = read.Operation switch
        {
            Operation.Get or Operation.Read => IsInDoubt(read.Key),
            Operation.List or Operation.ReadMany =>
                KvEntries.Parser.ParseFrom(answer).Entries.Any(entry => IsInDoubt(entry.Key.Span)),
            _ => false,
        };
        return showsExpired ? DenialOf(lagMicros, "a key of this read has expired by the clocks") : null;
    }

    private static bool HasMessages(in StoreCommand write)
    {
        for (var steps = new WireReader(write.TopicBody); write.ChangesTopics && steps.Read();)
        {
            if (steps.Field != TopicSteps.StepsFieldNumber)
                continue;
            TopicStep.Types.Kind kind = TopicCommand.KindOf(steps.Bytes);
            if (kind.IsPublish() || kind.IsAppend() || kind == TopicStep.Types.Kind.Schedule)
                return true;
        }
        return false;
    }

    // A value with a short lifetime could not be read, and the jump to the clocks would delete it at once.
    private bool DependsOnExpiry(in StoreCommand write)
    {
        if (write.Operation != Operation.Edit)
            return write.Operation is not (Operation.Set or Operation.Delete) && IsInDoubt(write.Key);
        long nowMicros = replica.Time.NowMicros;
        for (var steps = new KvEditReader(write.Bytes); steps.Read();)
        {
            if (IsInDoubt(steps.Step.ExpiryAt(nowMicros)) || (write.View.IsRelative && IsInDoubt(steps.Step.Key)))
                return true;
        }
        return false;
    }

    private bool IsInDoubt(ReadOnlySpan<byte> key) => IsInDoubt(keys.ExpiresMsOf(key));

    private bool IsInDoubt(long expiresMs)
    {
        long nowMicros = replica.Time.NowMicros;
        return expiresMs > nowMicros / 1_000 && expiresMs <= (nowMicros + replica.Time.UnconfirmedLagMicros) / 1_000;
    }

    private bool Refuse(in ReplyTarget target, long lagMicros, string effect)
    {
        Denial denial = DenialOf(lagMicros, effect);
        replica.Responder.Refuse(target, denial.Code, RefusalReason.ClockLag, denial.Message, denial.Cure);
        return false;
    }

    private static Denial DenialOf(long lagMicros, string effect)
    {
        string lag = Plural.Grouped(lagMicros / TimeSpan.MicrosecondsPerHour, "hour");
        string cause = $"the time of the log is {lag} behind the voters' clocks";
        return new Denial($"{cause}, and {effect}", Cure) { Code = Code.Refused };
    }
}
