using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Shards;

/// <summary>
/// A group is lost, preferably during a move, and is restored as a new cluster and rebound while the faults go on. Its
/// backup has all that it had applied, so no check is relaxed.
/// </summary>
internal sealed class Restoration(SimulatedStore store, SeededRandom random)
{
    private readonly ClientProcess _clock = new(store, "op", store.Home);

    /// <summary>Runs until the rebind has ended.</summary>
    public async Task RunAsync()
    {
        for (int ms = 0; ms < 200 && store.Layout!.Map.Move is null; ms++)
            await _clock.DelayAsync(1);
        await _clock.DelayAsync(random.Next(12));
        ShardLayout layout = store.Layout!;
        SimulatedGroup[] candidates =
        [
            .. layout.Present.Where(group => !group.Leaving || group == layout.Home)
                .Select(group => store.GroupOf(group.ClusterId)),
        ];
        // Few groups are in the middle of a move at this moment, and those are the hard case.
        SimulatedGroup[] moving = Array.FindAll(candidates, group => group.Table?.State.Progress is not null);
        SimulatedGroup lost = random.Pick(moving.Length > 0 && random.Chance(0.7) ? moving : candidates);
        bool isHome = lost == store.Home;
        store.World.Trace.Add(lost.Name, "is lost");
        store.Situations.NoteIf(lost.Table!.State.Progress is not null, Situation.GroupRestoredDuringMove);
        lost.SwitchOff();
        // A real restore keeps the time of the log. Here all clocks pass it meanwhile.
        await _clock.DelayAsync(store.ClockSpreadMicros / 1_000);
        SimulatedGroup restored = store.Restore(lost);
        await CheckServesNothingAsync(restored);
        while (!await TryRebindAsync(restored))
            await _clock.DelayAsync(50);
        if (isHome)
            await ReviveAsync(lost);
    }

    private async Task CheckServesNothingAsync(SimulatedGroup restored)
    {
        var client = new ClientProcess(store, "op", restored);
        foreach (ModelSlot slot in store.Ledger.Slots)
        {
            byte[] get = new KvCommand { Key = slot.Keys[0] }.ToByteArray();
            ClientResult result = await client.ReadAsync(null, get, default);
            if (result.IsAnswer || RefusalReason.IsMoved(result.Code, result.Payload.Span))
                throw new Violation("a restored group serves nothing", $"{restored.Name} responds {result.Code}");
        }
    }

    private async Task<bool> TryRebindAsync(SimulatedGroup restored)
    {
        var calls = new ShardCalls(new ClientProcess(store, "op", restored), default);
        try
        {
            var rebind = new ShardRebind(calls)
            {
                AcceptsLoss = true,
                ReplacesHome = true,
                HasNoOtherGroups = true,
                ListenMs = 0,
            };
            await rebind.RunAsync([RebindSurvey.At(restored.Name, restored.Addresses)]);
            return true;
        }
        catch (ShardException refusal)
        {
            store.World.Trace.Add("op", "cannot rebind", detail: refusal.Message);
            return false;
        }
    }

    // The former home is started by mistake, and its map gets ahead. The other groups must not obey its mover.
    private async Task ReviveAsync(SimulatedGroup former)
    {
        store.Situations.Note(Situation.FormerHomeReturned);
        former.SwitchOn();
        var admin = new ShardAdmin(new ShardCalls(new ClientProcess(store, "op", former) { IsAstray = true }, default));
        try
        {
            for (int i = 0; i < 8; i++)
                await admin.PauseAsync(false);
        }
        catch (ShardException)
        {
        }
        ClientProcess mover = store.StartMover("m1", former);
        await _clock.DelayAsync(150);
        mover.HasEnded = true;
        former.SwitchOff();
    }
}
