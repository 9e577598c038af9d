namespace Chorus.Common.Protocol;

/// <summary>
/// The keys by which transactions over HTTP recognize their repeats. The store keeps them like any other key, but they
/// are not the user's, so listings and watches show them only if their prefix asks for them.
/// </summary>
internal static class MarkerKeys
{
    /// <summary>What all markers begin with.</summary>
    public static ReadOnlySpan<byte> Prefix => "_chorus/txn/"u8;

    /// <summary>The first key that sorts after all markers.</summary>
    public static ReadOnlySpan<byte> Until => "_chorus/txn0"u8;

    /// <summary>Whether a command is an EDIT of several steps that begins with a marker.</summary>
    /// <remarks>
    /// The store may refuse it for its idempotency key. So it must have a condition, because readers of changes look
    /// for the outcome of no other edit.
    /// </remarks>
    public static bool IsMarked(in StoreCommand command) =>
        command.Operation == KvCommand.Types.Operation.Edit && command.Key.StartsWith(Prefix)
        && command.View.IsRelative && KvEditReader.HasMore(command.Bytes);

    /// <summary>Whether a listing or a watch of a prefix includes a key.</summary>
    public static bool IsShownUnder(this ReadOnlySpan<byte> key, ReadOnlySpan<byte> prefix) =>
        key.StartsWith(prefix) && (!key.StartsWith(Prefix) || prefix.StartsWith("_chorus"u8));

    /// <summary>The same for a question that may be about exactly one key.</summary>
    public static bool IsWanted(this ReadOnlySpan<byte> key, ReadOnlySpan<byte> prefix, bool isExact) =>
        isExact ? key.SequenceEqual(prefix) : key.IsShownUnder(prefix);
}
