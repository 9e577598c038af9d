namespace Chorus.Common.Client;

/// <summary>A handler throws this to make its message a dead letter at once.</summary>
/// <param name="message">Why; the dead letter shows it.</param>
/// <param name="inner">The cause.</param>
public sealed class RejectMessageException(string message, Exception? inner = null) : Exception(message, inner);
