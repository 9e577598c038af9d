using System.Diagnostics;
using System.Text.Json.Nodes;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>
/// What must hold for every fault of <see cref="PartitionFaults"/>: all servers catch up afterwards, only a leader that
/// is cut off loses its office, writes go on, and no server spins or grows.
/// </summary>
internal sealed class PartitionSteps(Run run, Programs programs, Cluster cluster, LateLogger logger)
{
    private const double CoreShareMax = 0.9;
    private const long ResidentBytesMax = 1 << 30;

    private static readonly TimeSpan CatchUpMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan WriteGapMax = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan WriteGapWithElectionMax = TimeSpan.FromSeconds(10);

    private Server[] Servers => [.. cluster.Nodes.Select(node => node.Server), logger.Server];

    /// <param name="name">What happens.</param>
    /// <param name="fault">Gets the leader. It ends when the fault is over.</param>
    /// <param name="replacesLeader">Whether another replica must lead afterwards.</param>
    public async Task PlayAsync(string name, Func<Node, Task> fault, bool replacesLeader = false)
    {
        run.Say(name);
        Status before = await cluster.LeaderStatusAsync();
        (TimeSpan began, TimeSpan[] processorTimes) = (run.Now, [.. Servers.Select(ProcessorTimeOf)]);
        await fault(cluster.Nodes.Single(node => node.Name == before.Id));

        TimeSpan ended = run.Now;
        await run.AllAsync(cluster.HealthyAsync(), logger.CaughtUpAsync());
        TimeSpan catchUp = run.Now - ended;
        Expect(catchUp <= CatchUpMax, $"the servers caught up only after {catchUp.TotalSeconds:F0} s");
        // A server that returns might still cause an election.
        await run.PauseAsync(3000);

        Status after = await cluster.LeaderStatusAsync();
        if (replacesLeader)
            Expect(after.Id != before.Id, $"{before.Id} still leads");
        else
            Expect(after.Term == before.Term, $"the term changed from {before.Term} to {after.Term}");
        foreach ((Server server, TimeSpan earlier) in Servers.Zip(processorTimes))
        {
            double share = (ProcessorTimeOf(server) - earlier) / (run.Now - began);
            Expect(share <= CoreShareMax, $"{server.Name} used {share:P0} of a core");
            using Process process = Process.GetProcessById(server.Id);
            Expect(process.WorkingSet64 <= ResidentBytesMax, $"{server.Name} has {process.WorkingSet64 >> 20} MiB");
        }
        TimeSpan gap = await LongestWriteGapAsync(before.CommitIndex);
        Expect(gap <= (replacesLeader ? WriteGapWithElectionMax : WriteGapMax), $"no write for {gap.TotalSeconds} s");
        run.Say($"  all caught up in {catchUp.TotalSeconds:F1} s; the longest gap in writes: {gap.TotalSeconds:F1} s");

        void Expect(bool holds, string violation) => Run.Expect(holds, $"{name}: {violation}", Run.Failed);
    }

    private static TimeSpan ProcessorTimeOf(Server server)
    {
        using Process process = Process.GetProcessById(server.Id);
        return process.TotalProcessorTime;
    }

    // By the leaders' clocks in the Logger's records, so that it does not include the clients' search for a leader.
    private async Task<TimeSpan> LongestWriteGapAsync(ulong fromIndex)
    {
        string records = await programs.RunAsync(
            "Logger", "dump", logger.FolderOf(cluster), "-from", $"{fromIndex}", "-kind", "command", "-o", "ndjson");
        long[] timesMicros =
        [
            .. from line in records.Split('\n', StringSplitOptions.RemoveEmptyEntries)
               select (long)JsonNode.Parse(line)!["time_us"]!,
        ];
        Run.Expect(timesMicros.Length > 1, "the Logger has recorded no writes", Run.Failed);
        return TimeSpan.FromMicroseconds(timesMicros.Zip(timesMicros[1..], (one, next) => next - one).Max());
    }
}
