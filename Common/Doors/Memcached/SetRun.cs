using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Doors;

/// <summary>Consecutive <c>set</c> commands for different keys, written as one edit.</summary>
internal sealed class SetRun(MemcachedSession session) : IRequestRun
{
    private readonly List<KeyEdit> _edits = [];
    private readonly List<bool> _isQuiet = [];
    private readonly HashSet<int> _keyHashes = [];

    /// <inheritdoc/>
    public int KeyCount => _edits.Count;

    /// <inheritdoc/>
    public bool TryAdd(Words words, ref BufferedInput input)
    {
        if (!words[0].SequenceEqual("set"u8))
            return false;
        StorageLine line = StorageLine.Of(words, isCas: false);
        if (!line.IsSound || line.ValueBytes > MemcachedSession.ValueBytesMax
            || !input.TryReadBlock(line.ValueBytes, out ReadOnlyMemory<byte> value))
            return false;
        // Two values of one key must get different versions. Another key with the same hash only ends the run early.
        var hash = default(HashCode);
        hash.AddBytes(words[1]);
        if (!_keyHashes.Add(hash.ToHashCode()))
            return false;
        _edits.Add(line.Expiry.For(new KeyEdit(words.MemoryOf(1)) { Value = value, Flags = line.Flags }));
        _isQuiet.Add(line.IsQuiet);
        return true;
    }

    /// <inheritdoc/>
    public async ValueTask<bool> TryServeAsync()
    {
        KvCommand command = KeyEdit.ToCommand(_edits);
        command.Joined = true;
        ClientResult result = await session.Store.Routed.WriteAsync(command.ToByteArray()).ConfigureAwait(false);
        if (result.IsRefused)
            return false;
        Interlocked.Add(ref session.Counters.Sets, _edits.Count);
        foreach (bool isQuiet in _isQuiet)
        {
            if (!result.IsOk)
                session.AnswerFailure(result, isQuiet);
            else if (!isQuiet)
                session.Connection.Write("STORED\r\n"u8);
        }
        return true;
    }
}
