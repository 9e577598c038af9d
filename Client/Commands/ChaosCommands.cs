using System.CommandLine;
using Chorus.Client.Chaos;
using Chorus.Client.CommandLine;
using Chorus.Common.Chaos;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>chaos</c>: breaks the network between the members of a cluster that was started for it.</summary>
internal sealed class ChaosCommands
{
    private static readonly TimeSpan PatienceMax = TimeSpan.FromSeconds(2);

    private readonly CommandContext _context;

    private ChaosCommands(CommandContext context) => _context = context;

    public static Command Create(CommandContext context)
    {
        var commands = new ChaosCommands(context);
        var chaos = new Command(
            "chaos", "Loses and delays messages between the members of a cluster whose replicas run with -chaos. "
                + "Members have names, or numbers from 0 in the order of 'Client chaos get'. Clients still reach all "
                + "members that are not killed.")
            .WithExamples(
                new("Client chaos partition 2", "the leader and one other on one side"),
                new("Client chaos edit node0 node1 0.5", "half of what node0 says to node1 is lost"),
                new("Client chaos heal", "all arrives again"));
        foreach (Command command in (Command[])
            [
                commands.Upload(), commands.Edit(), commands.Get(), commands.Kill(), commands.Revive(),
                commands.KillRandom(), commands.Partition(), commands.Heal(), ChaosTestCommand.Create(context),
            ])
            chaos.Subcommands.Add(command);
        return chaos;
    }

    private Command Upload()
    {
        var file = new Argument<string>("FILE") { Description = "a row for each member as the sender, 0 to 1" };
        FlagOption<string?> delays = Flag.Path("delay", "FILE", "a matrix of delays in ms, in the same form");
        return Change(
            new Command("upload", "Replaces the whole matrix. Rows for the observers may be left out.") { file },
            (cluster, parsed) =>
            {
                ClusterFaults faults = cluster.Faults;
                int[] sizes = [.. new[] { faults.ReplicaCount, faults.Members.Count }.Distinct()];
                faults.Set(Read(parsed.GetRequiredValue(file), sizes, 1), faults.SetLoss);
                if (parsed.GetValue(delays) is { } name)
                    faults.Set(Read(name, sizes, FaultSwitch.DelayMaxMs), faults.SetDelay);
            },
            delays).WithExamples(
                new CommandExample("Client chaos upload matrix.txt", "a row for each member, 0: arrives, 1: is lost"));
    }

    private Command Edit()
    {
        var row = new Argument<string>("ROW") { Description = "who says it" };
        var column = new Argument<string>("COL") { Description = "who is to hear it" };
        var value = new Argument<string>("VALUE") { Description = "share that is lost: 0 nothing, 1 everything" };
        FlagOption<bool> delay = Flag.Switch("ms", "VALUE is a delay in milliseconds");
        return Change(
            new Command("edit", "Changes one direction between two members.") { row, column, value },
            (cluster, parsed) =>
            {
                bool isDelay = parsed.GetValue(delay);
                double max = isDelay ? FaultSwitch.DelayMaxMs : 1;
                double number = MatrixText.Number(parsed.GetRequiredValue(value), "VALUE", max);
                int from = cluster.Find(parsed.GetRequiredValue(row));
                int to = cluster.Find(parsed.GetRequiredValue(column));
                if (isDelay)
                    cluster.Faults.SetDelay(from, to, number);
                else
                    cluster.Faults.SetLoss(from, to, number);
            },
            delay).WithExamples(
                new("Client chaos edit node0 node1 1", "node1 hears nothing from node0"),
                new("Client chaos edit 0 1 200 -ms", "what the first member says to the second takes 200 ms longer"));
    }

    private Command Get()
    {
        var node = new Argument<string?>("NODE")
        {
            Description = "client address of one replica, to see what is in force there",
            Arity = ArgumentArity.ZeroOrOne,
        };
        return new Command("get", "Shows the matrix in force.") { node }
            .WithFlags(_context.ClusterFlags)
            .WithExamples(new CommandExample("Client chaos get", "who loses what"))
            .Does(async (parsed, stop) =>
            {
                string[] named = parsed.GetValue(node) is { } one ? [one] : [];
                IReadOnlyList<string> servers = named.Length > 0 ? named : _context.ServersOf(parsed);
                await using ClusterAccess cluster = Open(parsed, servers, stop);
                FaultOperator faults = await FaultOperator.OpenAsync(cluster, servers).ConfigureAwait(false);
                _context.AnswerFor(parsed).Tell(faults.Faults.ToString(), faults.Faults.ToJson);
                return ExitCodes.Ok;
            });
    }

    private Command Kill() => OfMember(
        "kill", "Cuts a member off from everybody, clients included, until 'revive'. Its process goes on, so it keeps "
            + "what it has in memory; for a crash end the process (kill -9) and start it again.", true);

    private Command Revive() => OfMember("revive", "Lets a killed member speak and hear again.", false);

    private Command OfMember(string name, string description, bool isSilent)
    {
        var member = new Argument<string>("N") { Description = "name or number" };
        return Change(
            new Command(name, description) { member },
            (cluster, parsed) => cluster.Faults.SetSilent(cluster.Find(parsed.GetRequiredValue(member)), isSilent))
            .WithExamples(new CommandExample($"Client chaos {name} node1", "by name; or by its number in the matrix"));
    }

    private Command KillRandom()
    {
        var count = new Argument<int>("K") { Description = "how many" };
        return Change(
            new Command("kill-random", "Kills some of the replicas that are not killed yet.") { count },
            (cluster, parsed) =>
            {
                int[] living = [.. Enumerable.Range(0, cluster.Faults.ReplicaCount)
                    .Where(member => !cluster.Faults.IsSilent(member))];
                int wanted = Within(parsed.GetRequiredValue(count), 1, living.Length, "replicas that are not killed");
                Random.Shared.Shuffle(living);
                foreach (int member in living.Take(wanted))
                    cluster.Faults.SetSilent(member, true);
            }).WithExamples(new CommandExample("Client chaos kill-random 1", "any one"));
    }

    private Command Partition()
    {
        var count = new Argument<int>("K") { Description = "size of the leader's side, the leader included" };
        return Change(
            new Command("partition", "Cuts the leader and K-1 others off from the other replicas.") { count },
            (cluster, parsed) =>
            {
                int replicas = cluster.Faults.ReplicaCount;
                int wanted = Within(parsed.GetRequiredValue(count), 1, replicas - 1, "replicas on one side");
                if (cluster.Leader.Length == 0)
                {
                    throw new ChorusException(
                        ExitCodes.Unreachable, "no_leader", "there is no leader at the moment",
                        "Run 'Client chaos heal'.");
                }
                int leader = cluster.Find(cluster.Leader);
                cluster.Faults.Partition(
                    [leader, .. Enumerable.Range(0, replicas).Where(member => member != leader).Take(wanted - 1)]);
            }).WithExamples(new CommandExample("Client chaos partition 1", "cut the leader off"));
    }

    private Command Heal() => Change(
        new Command("heal", "Ends all faults, and revives all members."), (cluster, _) => cluster.Faults.Heal())
        .WithExamples(new CommandExample("Client chaos heal", "all is well again"));

    private Command Change(Command command, Action<FaultOperator, ParseResult> change, params Option[] flags) => command
        .WithFlags([.. flags, .. _context.ClusterFlags])
        .Does(async (parsed, stop) =>
        {
            Answer answer = _context.AnswerFor(parsed);
            IReadOnlyList<string> servers = _context.ServersOf(parsed);
            await using ClusterAccess cluster = Open(parsed, servers, stop);
            FaultOperator faults = await FaultOperator.OpenAsync(cluster, servers).ConfigureAwait(false);
            change(faults, parsed);
            IReadOnlyList<string> missing = await faults.ApplyAsync().ConfigureAwait(false);
            answer.Tell(faults.Faults.ToString(), faults.Faults.ToJson);
            return missing.Count == 0 ? ExitCodes.Ok : answer.Fail(new ChorusException(
                ExitCodes.Unreachable, "not_told", $"{string.Join(", ", missing)} did not answer and has no faults",
                "When it runs again, give the command again."));
        });

    private ClusterAccess Open(ParseResult parsed, IReadOnlyList<string> servers, CancellationToken stop)
    {
        TimeSpan timeout = _context.TimeoutOf(parsed);
        return _context.Connect(
            servers, timeout < PatienceMax ? timeout : PatienceMax, completeInline: false, session: false, default,
            stop);
    }

    private double[] Read(string name, int[] sizes, double max)
    {
        string path = Path.Combine(_context.Terminal.Folder, name);
        try
        {
            return MatrixText.Parse(File.ReadAllText(path), name, sizes, max);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Failed("no_file", error.Message, "Name a file that can be read.", error);
        }
    }

    private static int Within(int number, int min, int max, string what) => number >= min && number <= max
        ? number
        : throw ChorusException.Usage($"K: {number} is not within {min} to {max} {what}");
}
