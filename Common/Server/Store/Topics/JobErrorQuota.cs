using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>
/// Takes the errors out of the receipts of failed jobs while they have used their share of the memory quota, or it
/// has no room for them. To refuse the command would stop the workers. Used by the leader's loop.
/// </summary>
internal sealed class JobErrorQuota(ReplicaContext replica, TopicState state)
{
    // An outage can fail every open job, and their errors must not take the memory that keys need.
    private const int QuotaParts = 16;

    private readonly IStateSize? _size = replica.Machine.Find<IStateSize>();
    private long _quotaBytes;

    /// <summary>Once a round of the loop.</summary>
    public void Work()
    {
        if (state.JobCount > 0)
            _quotaBytes = replica.Survey.Resources?.SmallestQuota().Bytes ?? 0;
    }

    /// <summary>The command to append in place of a valid one.</summary>
    public ReadOnlySpan<byte> Fit(ReadOnlySpan<byte> command, byte version)
    {
        if (version < CommandVersions.Settings || HasRoomFor(command.Length))
            return command;
        // A command with keys can only acknowledge jobs.
        var read = new StoreCommand(command);
        if (read.Operation != KvCommand.Types.Operation.TopicWrite || read.ReadTopicSteps() is not { } steps)
            return command;
        JobReceipt[] failed = [.. steps.Steps.SelectMany(step => step.Receipts).Where(one => !one.Error.IsEmpty)];
        if (failed.Length == 0 || KvCommand.Parser.ParseOrNull(command) is not { } whole)
            return command;
        foreach (JobReceipt receipt in failed)
            receipt.Error = ByteString.Empty;
        whole.Topic = steps.ToByteString();
        return whole.ToByteArray();
    }

    private bool HasRoomFor(int bytes)
    {
        if (_quotaBytes == 0 || _size is null)
            return true;
        return (long)TopicMachine.ErrorCopies * state.JobErrorBytes < _quotaBytes / QuotaParts
            && _size.UsedBytes + ((long)TopicMachine.ErrorCopies * bytes) <= _quotaBytes;
    }
}
