namespace Chorus.Kafka.Wire;

/// <summary>Why a part of a request has failed, with the cause and the fix for clients that show them.</summary>
internal readonly record struct KafkaOutcome(KafkaError Error, string? Message = null)
{
    /// <summary>The positions of the records that are at fault, if a batch is refused for only some.</summary>
    public IReadOnlyList<int>? Records { get; init; }
}
