using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>What <c>upgrade</c> changes in a plan; null where it stays as it is.</summary>
internal sealed record UpgradeRequest(string? Programs, string? Image, string? Manifests, IReadOnlyList<string>? Flags)
{
    public int? Kafka { get; init; }

    /// <summary>The flags to add or to change, as the servers take them.</summary>
    public IReadOnlyList<string> Set { get; init; } = [];

    /// <summary>The names of the flags to drop.</summary>
    public IReadOnlyList<string> Unset { get; init; } = [];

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
        IReadOnlyList<string> flags = FlagList.With(plan.Flags, Flags ?? []);
        ClusterPlan changed = plan with
        {
            Programs = Programs ?? plan.Programs,
            Image = Image ?? plan.Image,
            Manifests = Manifests ?? plan.Manifests,
            Kafka = Kafka ?? plan.Kafka,
            Flags = FlagList.With(FlagList.Without(flags, Unset), Set),
        };
        PlanRules.CheckNewFlags(changed, [.. Flags ?? [], .. Set]);
        PlanRules.Check(changed);
        foreach (string name in Unset.Where(name => !FlagList.Has(plan.Flags, name)))
            FlagChecks.Require(FlagList.IsKnown(name), $"-unset: no server has the flag -{name}");
        FlagChecks.Require(
            plan is { Guests: [], Attachments: [] }
                || FlagList.ValueOf(changed.Flags, "tls-client-ca") == FlagList.ValueOf(plan.Flags, "tls-client-ca"),
            "-tls-client-ca cannot change while a Logger is shared, because that has one for all its clusters",
            "Remove the guests, change it in all clusters, and attach them again");
        BootRequest.CheckLoggerEnvironment(LoggerEnvironment, plan);
        if (changed.MakesKeys != plan.MakesKeys
            || FlagList.ValueOf(changed.Flags, "keyring") != FlagList.ValueOf(plan.Flags, "keyring"))
        {
            throw ChorusException.Usage(
                "-insecure and -keyring cannot change in an upgrade: old and new nodes could not communicate",
                $"Leave them as they are. The present flags are: {ShellWords.Join(plan.Flags)}");
        }
        // A plan of 0.2.0 does not name the keyring that its flags or the environment have given.
        if (plan is { Target: TargetKind.Local, Keyring: "" } && !FlagList.Has(plan.Flags, "keyring")
            && !Keyring.IsChosen && FlagList.IsOn(changed.Flags, "auth") && !FlagList.IsOn(plan.Flags, "auth"))
        {
            throw ChorusException.Usage(
                "-auth needs a keyring, and an upgrade cannot add one: old and new nodes could not communicate",
                "Boot a cluster with -keyring in another -dir");
        }
        if (FlagList.IsOn(plan.Flags, "inmem") || FlagList.IsOn(changed.Flags, "inmem"))
            throw ChorusException.Usage("nodes with -inmem cannot be upgraded: a restart loses their data");
        return changed;
    }
}
