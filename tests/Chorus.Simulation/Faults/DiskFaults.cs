using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>Disks that are slow, hang, fail or are full, for a while.</summary>
/// <param name="context">The simulation.</param>
/// <param name="random">Chance.</param>
/// <param name="isOver">Whether faults are off.</param>
internal sealed class DiskFaults(SimulationContext context, SeededRandom random, Func<bool> isOver)
{
    public void Strike(FaultKind kind, Machine victim, long micros)
    {
        switch (kind)
        {
            case FaultKind.SlowDisk:
                victim.Pace.SyncMicros = random.Pick([5_000.0, 50_000, context.Plan.ElectionMicros]);
                victim.Pace.WriteMicros = random.Pick([50.0, 5_000]);
                if (context.Run.Has("slow reads", 0.7))
                    victim.Pace.ReadMicros = random.Pick([0, 5_000, context.Plan.ElectionMicros]);
                break;
            case FaultKind.HungDisk when context.Run.Has("hung files", 0.8) && random.Chance(0.5):
                victim.HungFiles = (HungFiles)(1 + random.Next((int)HungFiles.All));
                micros += context.Plan.FileHangMicros + context.Plan.ElectionMicros;
                break;
            case FaultKind.HungDisk:
                victim.HangDisk(micros);
                return;
            case FaultKind.FailingSync:
                victim.Storage.FailsNextSync = true;
                return;
            // See MessageFaults.DamageAllCopies.
            case FaultKind.FullDisk
                when context.Plan.Topics is { KeepsWholeLog: true } && victim.DamagedMessages.Count > 0:
                return;
            case FaultKind.FullDisk:
                context.HasFilledDisk = true;
                long used = victim.Storage.CapacityBytes - victim.Storage.FreeBytes;
                victim.Storage.ShrinkTo(used + random.Between(0, context.Plan.Log.SegmentSizeBytes * 2));
                break;
        }
        context.Events.After(micros, () =>
        {
            if (!isOver())
                Heal(victim);
        });
    }

    public void Heal(Machine node)
    {
        node.Storage.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
        node.Storage.FailsNextSync = false;
        node.Storage.DieAtOperation(long.MaxValue);
        node.Pace.SyncMicros = 500;
        node.Pace.WriteMicros = 50;
        node.Pace.ReadMicros = 0;
        node.HungFiles = HungFiles.None;
    }
}
