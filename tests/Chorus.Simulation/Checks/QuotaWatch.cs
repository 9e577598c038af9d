using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Simulation.Checks;

/// <summary>
/// No committed state exceeds the memory quota, whichever leaders admitted its writes. It counts the values by reading
/// them, independently of the measure that leaders use.
/// </summary>
/// <param name="quotaBytes">The quota; 0: none.</param>
/// <param name="keys">Number of keys of the workload, without its counter.</param>
internal sealed class QuotaWatch(long quotaBytes, int keys)
{
    private readonly ArrayBufferWriter<byte> _value = new();
    private readonly byte[][] _gets =
    [
        .. Enumerable.Range(0, keys).Select(key => new KvCommand { Key = ByteString.CopyFromUtf8($"{key}") })
            .Select(get => get.ToByteArray()),
    ];

    /// <summary>A command has been applied.</summary>
    public void Applied(string node, LogIndex index, IStateMachine state)
    {
        if (quotaBytes == 0)
            return;
        long bytes = 0;
        foreach (byte[] get in _gets)
        {
            _value.ResetWrittenCount();
            if (state.Query(get, _value, out _) == Code.Ok)
                bytes += _value.WrittenCount + KvSize.EntryBytes;
        }
        if (bytes > quotaBytes)
            throw new Violation("the state is within its quota", $"{node} holds {bytes} of {quotaBytes} at {index}");
    }
}
