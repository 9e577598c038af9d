namespace Chorus.Common.KeyValue;

/// <summary>Computes the digest of a key-value state from the pieces of its snapshot, as a restore would.</summary>
internal static class PieceDigest
{
    /// <summary>Adds the entries of a piece to a digest.</summary>
    public static ulong Add(ulong digest, ReadOnlySpan<byte> piece)
    {
        while (KvPieces.TryRead(
            ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out KvAttributes attributes))
        {
            if (!key.IsEmpty)
                digest += KvDigest.With(KvDigest.OfEntry(key, value), attributes);
            else if (attributes.Flags != (uint)Protocol.StorePart.Keys)
                digest += KvDigest.OfEntry(key, value);
            else if (KvPieces.TryReadVersions(value, out ulong versionsFrom, out _))
                digest += KvDigest.OfVersions(versionsFrom);
        }
        // Bytes that are no entry make the digest wrong, too.
        return digest + (ulong)piece.Length;
    }
}
