namespace Chorus.Kafka.Wire;

/// <summary>Why a part of a request has failed, with the cause and the fix for clients that show them.</summary>
internal readonly record struct KafkaOutcome(KafkaError Error, string? Message = null);
