using Chorus.Client.Settings;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Load;

/// <summary>Keeps a load that was started without a command or a load flag away from existing values.</summary>
internal static class ImpliedLoad
{
    /// <summary>Prefix of its keys.</summary>
    public const string KeyPrefix = "chorus-load/";

    private const int CheckedKeysMax = 100_000;
    private const int ReadsAtOnce = 250;
    private const string Advice = "Use 'Client load' to choose the keys, or 'Client repl' for a prompt";

    /// <summary>Returns settings that overwrite no user's value, and says how they differ.</summary>
    public static async Task<LoadSettings> ProtectAsync(
        LoadSettings settings, SendOperation send, TextWriter notes, CancellationToken stop)
    {
        LoadPlan plan = settings.Plan;
        if (plan.KeyPrefix.Length > 0 || plan.ReadShare >= 1)
            return settings;
        ReadOnlyMemory<byte> probe = new CommandBuffer(KeyPrefix, plan.KeyDigits, 0).Get(plan.Keys - 1);
        if ((await send(false, probe).ConfigureAwait(false)).IsSuccess)
        {
            notes.WriteLine($"note: no command was given; running a load on keys under '{KeyPrefix}'. {Advice}");
            return With(settings, plan with { KeyPrefix = KeyPrefix }, LoadSettingSpecs.KeyPrefix, KeyPrefix);
        }
        // DiskStorage accepts only slot numbers as keys.
        if (await AreKeysUnusedAsync(plan, send, stop).ConfigureAwait(false))
        {
            notes.WriteLine($"note: no command was given; running a load on keys 0 to {plan.Keys - 1}. {Advice}");
            return settings;
        }
        notes.WriteLine(
            $"note: no command was given, and keys 0 to {plan.Keys - 1} may hold data; this load only reads. {Advice}");
        return With(settings, plan with { ReadShare = 1 }, LoadSettingSpecs.ReadShare, 1.0);
    }

    private static LoadSettings With(LoadSettings settings, LoadPlan plan, SettingSpec changed, object value) =>
        settings with
        {
            Plan = plan,
            All = [.. settings.All.Select(setting => setting.Spec == changed
                ? new SettingValue(changed, value, SettingOrigin.Default, changed.Key)
                : setting)],
        };

    private static async Task<bool> AreKeysUnusedAsync(LoadPlan plan, SendOperation send, CancellationToken stop)
    {
        if (plan.Keys > CheckedKeysMax)
            return false;
        byte[] filler = new CommandBuffer("", 0, plan.ValueBytes).Value.ToArray();
        foreach (int[] keys in Enumerable.Range(0, (int)plan.Keys).Chunk(ReadsAtOnce))
        {
            stop.ThrowIfCancellationRequested();
            ClientResult[] results = await Task.WhenAll(keys.Select(
                key => send(false, new CommandBuffer("", plan.KeyDigits, 0).Get(key)).AsTask())).ConfigureAwait(false);
            if (!results.All(IsUnused))
                return false;
        }
        return true;

        bool IsUnused(ClientResult read) =>
            read.Code == Code.NotFound || (read.IsOk && read.Payload.Span.SequenceEqual(filler));
    }
}
