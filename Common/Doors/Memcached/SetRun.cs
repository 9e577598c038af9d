using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Doors;

/// <summary>
/// Consecutive <c>set</c> commands for different keys, written as one edit. A sharded store gets one edit for each
/// slot, and all of them at once.
/// </summary>
internal sealed class SetRun(MemcachedSession session) : IRequestRun
{
    private readonly bool _isSharded = session.Store.Routed.IsSharded;
    private readonly List<Request> _requests = [];
    private readonly Dictionary<int, List<Request>> _ofSlot = [];
    private readonly HashSet<int> _keyHashes = [];
    private bool _hasQuiet;

    /// <inheritdoc/>
    public int KeyCount => _requests.Count;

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
        int slot = _isSharded ? ShardSlots.Of(words[1]) : 0;
        List<Request>? part = _ofSlot.GetValueOrDefault(slot);
        // With noreply, a program takes a set for done when it sends the next, so no other slot may overtake that set.
        _hasQuiet |= line.IsQuiet;
        if (_hasQuiet && _ofSlot.Count > (part is null ? 0 : 1))
            return false;
        var request = new Request(line, words.MemoryOf(1), value);
        (part ?? (_ofSlot[slot] = [])).Add(request);
        _requests.Add(request);
        return true;
    }

    /// <inheritdoc/>
    public async ValueTask<bool> TryServeAsync()
    {
        await Task.WhenAll(_ofSlot.Values.Select(WriteAsync)).ConfigureAwait(false);
        foreach (Request request in _requests)
        {
            // The failure of an earlier request has ended the connection.
            if (request.Result is not { } result)
                break;
            Interlocked.Increment(ref session.Counters.Sets);
            if (!result.IsOk)
                session.AnswerFailure(result, request.Line.IsQuiet);
            else if (!request.Line.IsQuiet)
                session.Connection.Write("STORED\r\n"u8);
        }
        return true;
    }

    private async Task WriteAsync(List<Request> part)
    {
        if (part.Count > 1)
        {
            KvCommand command = KeyEdit.ToCommand(part.ConvertAll(one => one.Line.EditOf(one.Key, one.Value)));
            command.Joined = true;
            ClientResult joined = await session.Store.Routed.WriteAsync(command.ToByteArray()).ConfigureAwait(false);
            if (!joined.IsRefused)
            {
                part.ForEach(request => request.Result = joined);
                return;
            }
        }
        foreach (Request request in part)
        {
            ClientResult result =
                await session.Storage.SetAsync(request.Line, request.Key, request.Value).ConfigureAwait(false);
            request.Result = result;
            if (result.IsOutcomeUnknown || (request.Line.IsQuiet && !result.IsOk))
                return;
        }
    }

    private sealed record Request(StorageLine Line, ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value)
    {
        /// <summary>Null if it was not sent.</summary>
        public ClientResult? Result { get; set; }
    }
}
