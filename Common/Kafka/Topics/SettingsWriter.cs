using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>What became of new settings.</summary>
/// <param name="Outcome">Whether they are stored.</param>
/// <param name="TopicId">The topic, if they are.</param>
/// <param name="IsFull">Whether they are stored in the form of command version 5.</param>
internal readonly record struct WrittenSettings(KafkaOutcome Outcome, ulong TopicId = 0, bool IsFull = false)
{
    /// <summary>Whether they are not stored because another change has come first.</summary>
    public bool IsOutdated { get; init; }

    /// <summary>All settings of the topic afterwards.</summary>
    public TopicSettings After(TopicSettings before, SettingsChange change) =>
        IsFull ? TopicState.MergeWithCompaction(before, change.Full!) : TopicState.Merge(before, change.Plain);
}

/// <summary>
/// Stores Kafka's settings of a topic. Where command version 5 is not switched on, it stores what version 4 can hold,
/// so that programs that worked before the upgrade go on working. Thread-safe.
/// </summary>
/// <param name="client">The way to the store.</param>
/// <param name="producers">Hears of the changes.</param>
/// <param name="ownStatus">The last status of this replica; null before the first.</param>
internal sealed class SettingsWriter(ICommandClient client, AppendStore producers, Func<Status?> ownStatus)
{
    /// <summary>The replication factor that clients are told.</summary>
    public static async Task<int> CountReplicasAsync(KafkaCall call) =>
        (await call.Connection.Port.Store.DescribeAsync(call.Closed).ConfigureAwait(false)).ReplicaCount;

    /// <summary>Sends a SET or a CREATE_WITH_PARTITIONER, to which it adds the settings.</summary>
    public async Task<WrittenSettings> WriteAsync(KafkaCall call, TopicStep step, SettingsChange change)
    {
        // A client that has given up may have sent other settings since.
        call.Closed.ThrowIfCancellationRequested();
        bool hasVersion5 = ownStatus()?.EnabledCommandVersion >= CommandVersions.Settings;
        if (change.Full is not null && (hasVersion5 || !change.IsFullOptional))
        {
            Kind kind = step.Kind == Kind.Set ? Kind.Configure : Kind.CreateConfigured;
            if (change.Full.HasCompact)
                kind = step.Kind == Kind.Set ? Kind.ConfigureCompaction : Kind.CreateCompacted;
            ClientResult full = await SendAsync(step, kind, change.Full).ConfigureAwait(false);
            // A leader of 0.4.0 calls the step malformed.
            if (full.Code is not (Code.Refused or Code.BadRequest))
                return ResultOf(call, full) with { IsFull = true };
            string reason = $"{full.Message}. {full.Cure}";
            if (change.Plain is null)
                return new(new(KafkaError.InvalidConfig, $"the settings cannot be stored: {reason}"));
            call.Connection.LogRefusal(
                $"Kafka {call.Api.Name}",
                $"of the settings of topic {step.Topic}, only its age and one size for all partitions count: {reason}");
        }
        return ResultOf(call, await SendAsync(step, step.Kind, change.Plain!).ConfigureAwait(false));
    }

    private static WrittenSettings ResultOf(KafkaCall call, ClientResult result)
    {
        if (result.Code is not (Code.Ok or Code.ConditionFailed))
            return new(new(call.Unreachable(KafkaError.RequestTimedOut), result.Message));
        TopicReply reply = TopicReply.Parser.ParseFrom(result.Payload.Span);
        return reply.Failure == Failure.None
            ? new(default, reply.Results[0].TopicId)
            : new(KafkaTopicAdmin.OutcomeOf(reply)) { IsOutdated = reply.Failure == Failure.Outdated };
    }

    private async Task<ClientResult> SendAsync(TopicStep step, Kind kind, TopicSettings settings)
    {
        var whole = new TopicStep(step) { Kind = kind };
        // A step may name only one of the two sizes.
        if (settings.HasPartitionBytes)
            whole.Settings.ClearBytes();
        whole.Settings.MergeFrom(settings);
        ClientResult result = await client.WriteAsync(TopicCommand.Write(whole)).ConfigureAwait(false);
        producers.ForgetRules(step.Topic);
        return result;
    }
}
