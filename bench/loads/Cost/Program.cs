// bench/cost runs this: CostBench FOLDER BYTES write|publish:CALLERS... Before and after each measurement it prints a
// line and waits for one, so that only what lies between is counted. The second has operations and allocated bytes.
// bench/topics runs: CostBench planning.
using System.Globalization;
using Chorus.Bench.Cost;

const int Rounds = 128;

if (args is ["planning"])
{
    GroupPlans.Measure();
    return;
}
int valueBytes = int.Parse(args[1], CultureInfo.InvariantCulture);
foreach (string[] load in args[2..].Select(argument => argument.Split(':')))
{
    int callers = int.Parse(load[1], CultureInfo.InvariantCulture);
    var workload = new Workload(
        Path.Combine(args[0], Path.GetRandomFileName()), publishes: load[0] == "publish", callers, valueBytes);
    workload.Run(workload.Prepare(Math.Max(Rounds, (Workload.Keys / callers) + 1)));
    workload.Verify();

    byte[][][] rounds = workload.Prepare(Rounds);
    GC.Collect();
    Pause("ready");
    long allocatedBytes = GC.GetAllocatedBytesForCurrentThread();
    workload.Run(rounds);
    Pause($"{rounds.Length * callers} {GC.GetAllocatedBytesForCurrentThread() - allocatedBytes}");
    workload.Verify();
}

static void Pause(string line)
{
    Console.WriteLine(line);
    Console.ReadLine();
}
