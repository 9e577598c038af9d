namespace Chorus.Kafka.Wire;

/// <summary>The body of a response.</summary>
internal interface IKafkaResponse
{
    /// <summary>Writes the fields that a version has, without the tagged fields at the end of the message.</summary>
    void Write(KafkaWriter writer, short version);
}

/// <summary>Reads the fields that a version has, without the tagged fields at the end of the message.</summary>
/// <exception cref="InvalidDataException">The request is malformed.</exception>
internal delegate TRequest RequestReader<out TRequest>(KafkaReader reader, short version);
