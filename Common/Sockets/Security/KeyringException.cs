namespace Chorus.Common.Messaging;

/// <summary>Keys cannot be read, written or used.</summary>
/// <param name="message">What is wrong, without a full stop.</param>
/// <param name="cure">What to do about it.</param>
public sealed class KeyringException(string message, string cure) : Exception(message)
{
    /// <summary>What to do about it.</summary>
    public string Cure { get; } = cure;

    /// <summary>The usual exception text, with the fix after the cause.</summary>
    public override string ToString() => Message.Length == 0
        ? base.ToString()
        : base.ToString().Replace(Message, $"{Message}. {Cure}", StringComparison.Ordinal);
}
