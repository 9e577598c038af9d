using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>What became of new settings.</summary>
/// <param name="Outcome">Whether they are stored.</param>
/// <param name="TopicId">The topic, if they are.</param>
internal readonly record struct WrittenSettings(KafkaOutcome Outcome, ulong TopicId = 0)
{
    /// <summary>Whether they are not stored because another change has come first.</summary>
    public bool IsOutdated { get; init; }
}

/// <summary>Stores Kafka's settings of a topic. Thread-safe.</summary>
/// <param name="client">The way to the store.</param>
/// <param name="producers">Hears of the changes.</param>
internal sealed class SettingsWriter(ICommandClient client, AppendStore producers)
{
    /// <summary>The replication factor that clients are told.</summary>
    public static async Task<int> CountReplicasAsync(KafkaCall call) =>
        (await call.Connection.Port.Store.DescribeAsync(call.Closed).ConfigureAwait(false)).ReplicaCount;

    /// <summary>Adds the settings to a SET or a creation, and sends that as the kind that can hold them.</summary>
    public async Task<WrittenSettings> WriteAsync(KafkaCall call, TopicStep step, TopicSettings change)
    {
        // A client that has given up may have sent other settings since.
        call.Closed.ThrowIfCancellationRequested();
        Kind kind = step.Kind == Kind.Set ? Kind.Configure : Kind.CreateConfigured;
        if (change.HasCompact)
            kind = step.Kind == Kind.Set ? Kind.ConfigureCompaction : Kind.CreateCompacted;
        return ResultOf(call, await SendAsync(step, kind, change).ConfigureAwait(false));
    }

    private static WrittenSettings ResultOf(KafkaCall call, ClientResult result)
    {
        if (result.Code is Code.Refused or Code.BadRequest)
            return new(new(KafkaError.InvalidConfig, $"the settings are refused: {result.Message}. {result.Cure}"));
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
