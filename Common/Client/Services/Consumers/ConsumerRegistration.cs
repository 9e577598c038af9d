namespace Chorus.Common.Client;

/// <summary>One call of <see cref="ChorusConsumerServices.AddChorusConsumer"/>.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="Name">The name of the consumer.</param>
/// <param name="Options">Its settings, with the name of the dead-letter topic.</param>
/// <param name="ValueType">The type of the values.</param>
/// <param name="HandlerType">The type of the handler.</param>
internal sealed record ConsumerRegistration(
    string Topic, string Name, HostedConsumerOptions Options, Type ValueType, Type HandlerType)
{
    /// <summary>Whether the two would share the messages of one consumer, but handle them differently.</summary>
    public bool ConflictsWith(ConsumerRegistration other) =>
        Topic == other.Topic && Name == other.Name && Equals(Options.ClientKey, other.Options.ClientKey)
        && (HandlerType != other.HandlerType || ValueType != other.ValueType);
}
