using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Stands for a replica of an older release during an upgrade: it ignores the fields of steps that came later, and
/// stops at the first command of a newer version. Until then it must have the state of the others. It runs today's
/// code; the tests of stored formats compare that with the release.
/// </summary>
/// <param name="version">The highest command version of the release.</param>
/// <param name="lastKind">The last kind of step that it knows.</param>
internal sealed class OldReplica(byte version, TopicStep.Types.Kind lastKind)
{
    private KvStateMachine? _store = new();

    /// <summary>The others have applied a command.</summary>
    public void Apply(ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (command.Version > version)
        {
            _store = null;
            return;
        }
        TopicSteps? steps = command.ReadTopicSteps();
        if (steps?.Steps.FirstOrDefault(step => step.Kind > lastKind) is { } unknown)
            throw new Violation("a new step has a new version", $"{unknown.Kind} at {index} has {command.Version}");
        if (_store is null)
            return;
        byte[] known = steps is null ? applied.Command : WithoutNewFields(applied.Command, steps);
        Code code = _store.Apply(new LogIndex(index), timeMicros, known, new ArrayBufferWriter<byte>());
        if (code != applied.Code || _store.Digest != applied.Digest)
            throw new Violation("an older replica has the same state", $"it makes something else of {index}: {steps}");
    }

    private byte[] WithoutNewFields(byte[] bytes, TopicSteps steps)
    {
        foreach (TopicStep step in steps.Steps)
        {
            foreach (JobReceipt receipt in step.Receipts)
            {
                receipt.Error = ByteString.Empty;
                receipt.Stopping &= version >= CommandVersions.Jobs;
            }
            if (version >= CommandVersions.Settings)
                continue;
            step.Settings?.ClearPartitionBytes();
            step.Settings?.ClearCompression();
            step.Settings?.Declared.Clear();
            if (version >= CommandVersions.Kafka)
                continue;
            step.Batches.Clear();
            step.KnowsPartitioner = false;
            step.Settings?.Partitioner = default;
        }
        KvCommand command = KvCommand.Parser.ParseFrom(bytes);
        command.Topic = steps.ToByteString();
        return command.ToByteArray();
    }
}
