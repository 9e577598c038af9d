using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>Restores from the folder of a running Logger whose log is whole, however far its archive lags.</summary>
internal static class SiteRestore
{
    private const string Rule = "an heir has all that the log has";

    /// <summary>The Logger that inherits must have every message up to the end of the log.</summary>
    public static void Check(SimulationContext context, SimulatedLogger logger, SeededRandom random)
    {
        ulong last = logger.Reached;
        context.Trace.Add(logger.Name, "is restored", last);
        var archive = new FolderArchive(logger.Storage.Copy(random), logger.Messages!.Copy(random), default);
        KvStateMachine store = Replay(context, last, sink: null);
        var offsets = new RestoredOffsets(store.Topics);
        store.BeginNewCluster(new LogIndex(last), (long)context.Applied.Store.Topics.LastId + 1);
        var restored = new RestoredTopics(store.Topics, offsets, sink => Replay(context, last, sink));
        var files = new SimulatedStorage("heir/topics", random.Fork());

        List<TopicCount> lost =
            InheritedArchive.Write(archive, restored, new SimulatedStorage("heir", random.Fork()), files, default);

        if (lost.Count > 0)
            throw new Violation(Rule, $"a restore from {logger.Name} at index {last} misses {lost[0]}");
        if (context.Files!.Names.FirstOrDefault(name => !context.Files.IsAsAt(files, name, last)) is { } wrong)
            throw new Violation(Rule, $"the heir of {logger.Name} at index {last} lacks {wrong}, or a part of it");
    }

    private static KvStateMachine Replay(SimulationContext context, ulong last, IMessageSink? sink)
    {
        var store = new KvStateMachine();
        store.Topics.Sink = sink;
        var answer = new ArrayBufferWriter<byte>();
        foreach ((ulong index, long timeMicros) in context.Applied.Order.TakeWhile(command => command.Index <= last))
        {
            context.Applied.TryGet(index, out Checks.AppliedLog.Applied applied);
            store.Apply(new LogIndex(index), timeMicros, applied.Command, answer);
            answer.ResetWrittenCount();
        }
        return store;
    }
}
