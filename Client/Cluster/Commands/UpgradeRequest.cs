using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>What <c>upgrade</c> changes in a plan; null where it stays as it is.</summary>
internal sealed record UpgradeRequest(string? Programs, string? Image, string? Manifests, IReadOnlyList<string>? Flags)
{
    public int? Kafka { get; init; }

    /// <summary>The content of -logger-env.</summary>
    public string? LoggerEnvironment { get; init; }

    /// <summary>The changed plan.</summary>
    /// <exception cref="ChorusException">The change does not apply, or cannot be made one node at a time.</exception>
    public ClusterPlan Apply(ClusterPlan plan)
    {
        bool isKubernetes = plan.Target == TargetKind.Kubernetes;
        if (Programs is not null && isKubernetes)
            throw ChorusException.Usage("-programs does not apply to Kubernetes: use -image");
        if ((Image ?? Manifests) is not null && !isKubernetes)
            throw ChorusException.Usage("-image and -manifests apply to Kubernetes only: use -programs");
        ClusterPlan changed = plan with
        {
            Programs = Programs ?? plan.Programs,
            Image = Image ?? plan.Image,
            Manifests = Manifests ?? plan.Manifests,
            Kafka = Kafka ?? plan.Kafka,
            Flags = Flags is null ? plan.Flags : ServerFlags.Replace(plan.Flags, Flags),
        };
        ServerFlags.RefuseReserved(Flags ?? []);
        ServerFlags.RefuseInsecure(changed);
        LoggerVariables.RefuseUnused(LoggerEnvironment, plan);
        if (changed.MakesKeys != plan.MakesKeys
            || ServerFlags.ValueOf(changed.Flags, "keyring") != ServerFlags.ValueOf(plan.Flags, "keyring"))
        {
            throw ChorusException.Usage(
                "-insecure and -keyring cannot change in an upgrade: old and new nodes could not communicate",
                $"The flags after -- replace all present ones, which are: {ShellWords.Join(plan.Flags)}");
        }
        // A plan of 0.2.0 does not name the keyring that its flags or the environment have given.
        if (plan is { Target: TargetKind.Local, Keyring: "" } && !ServerFlags.Has(plan.Flags, "keyring")
            && !Keyring.IsChosen && ServerFlags.IsOn(changed.Flags, "auth") && !ServerFlags.IsOn(plan.Flags, "auth"))
        {
            throw ChorusException.Usage(
                "-auth needs a keyring, and an upgrade cannot add one: old and new nodes could not communicate",
                "Boot a cluster with -keyring in another -dir");
        }
        if (ServerFlags.IsOn(plan.Flags, "inmem") || ServerFlags.IsOn(changed.Flags, "inmem"))
            throw ChorusException.Usage("nodes with -inmem cannot be upgraded: a restart loses their data");
        BootRequest.CheckSize(changed);
        return changed;
    }
}
