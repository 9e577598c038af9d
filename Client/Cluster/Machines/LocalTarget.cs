namespace Chorus.Client.Cluster;

/// <summary>Plain processes on this machine, whose files are in the launch folder.</summary>
internal sealed class LocalTarget(LaunchContext context) : MachineTarget(context)
{
    public override TimeSpan PollInterval => TimeSpan.FromMilliseconds(200);

    protected override int CallsMax => int.MaxValue;

    public override string DataPlace(ClusterPlan plan) => Context.Folder.Path;

    public override Task InstallAsync(Rollout rollout) => PublishAsync(rollout.Plan);

    protected override ServerPaths PathsOf(ServerProcess process) =>
        new(Context.Folder.PathOf(process.Name), Context.Folder.Path);

    protected override string PathOf(ClusterPlan plan, string program) =>
        new ServerPrograms(plan.Programs, Context.SearchPath).PathOf(program);

    protected override Task CheckProgramsAsync(Rollout rollout)
    {
        foreach (ServerProcess server in rollout.Servers)
            _ = PathOf(rollout.Plan, ProgramOf(rollout.Plan, server));
        return Task.CompletedTask;
    }

    protected override Task<string[]> TryFlagsAsync(ClusterPlan plan, ServerProcess server, FlagTrial trial)
    {
        List<string> flags = trial.FlagsOf(server, DataOf(server), trial.CredentialsOf(server));
        return CallAsync(
            plan, server, "try_flags", [VariablesOf(plan), PathOf(plan, ProgramOf(plan, server)), .. flags]);
    }
}
