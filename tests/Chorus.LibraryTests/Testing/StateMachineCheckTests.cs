using System.Globalization;
using System.Text;
using Chorus.Common.Hosting;
using Chorus.Testing;

namespace Chorus.Tests.Testing;

/// <summary>The usual mistakes in state machines, each of which the check must find.</summary>
public sealed class StateMachineCheckTests
{
    private static readonly string[] Commands = ["1.5", "2.5", "3"];

    [Fact]
    public void A_state_machine_that_uses_its_commands_alone_is_found_good()
    {
        StateMachineCheck.IsDeterministic(() => new Tally(), [new Add("x", 1), new Add("y", 2)], ["x"]);
        StateMachineCheck.IsDeterministic(() => new Sum(), Commands, [""]);
    }

    [Fact]
    public void Random_numbers_are_found_in_answers_and_in_snapshots()
    {
        Expect(() => new Sum { Answers = _ => Guid.NewGuid().ToString() }, "command 1", "Guid");
        Expect(() => new Sum { Saves = _ => Guid.NewGuid().ToString() }, "different snapshots", "Guid");
    }

    [Fact]
    public void The_culture_of_the_machine_is_found() =>
        Expect(() => new Sum { Answers = sum => sum.ToString(CultureInfo.CurrentCulture) }, "1.5", "1,5");

    [Fact]
    public void What_a_snapshot_leaves_out_is_found() =>
        Expect(() => new Sum { Saves = _ => "0" }, "once the state of command 1 was restored", "leave something out");

    [Theory]
    [InlineData("alice", "Bob")]
    [InlineData("caf\u00e9", "cafe")]
    public void A_collection_that_sorts_by_culture_is_found_where_its_keys_make_it_matter(string one, string other)
    {
        StateMachineCheck.IsDeterministic(() => new Tally(), [new Add(one, 1), new Add(other, 1)]);
        StateMachineCheck.IsDeterministic(() => new Names(null), ["alice", "bob"]);
        Assert.Contains("Names._names compares", Failure(null), StringComparison.Ordinal);
        Assert.Contains("after ReadSnapshot", Failure(StringComparer.Ordinal), StringComparison.Ordinal);

        string Failure(StringComparer? first) => Assert.Throws<NotDeterministicException>(
            () => StateMachineCheck.IsDeterministic(() => new Names(first), [one, other])).Message;
    }

    private static void Expect(Func<Sum> make, params string[] words)
    {
        string message = Assert.Throws<NotDeterministicException>(
            () => StateMachineCheck.IsDeterministic(make, Commands, [""])).Message;
        Assert.All(words, word => Assert.Contains(word, message));
    }

    private sealed class Names(StringComparer? first) : StateMachine<string, string, bool>
    {
        private SortedSet<string> _names = new(first);

        public override bool Apply(string command, LogEntry entry) => _names.Add(command);

        public override bool Query(string query) => _names.Contains(query);

        public override byte[] WriteSnapshot() => Encoding.UTF8.GetBytes(string.Join(' ', _names));

        public override void ReadSnapshot(byte[] snapshot) =>
            _names = [.. Encoding.UTF8.GetString(snapshot).Split(' ')];
    }

    private sealed class Sum : StateMachine<string, string, string>
    {
        private double _sum;

        public Func<double, string> Answers { get; init; } = sum => sum.ToString(CultureInfo.InvariantCulture);

        public Func<double, string> Saves { get; init; } = sum => sum.ToString(CultureInfo.InvariantCulture);

        public override string Apply(string command, LogEntry entry) =>
            Answers(_sum += double.Parse(command, CultureInfo.InvariantCulture));

        public override string Query(string query) => _sum.ToString(CultureInfo.InvariantCulture);

        public override byte[] WriteSnapshot() => Encoding.UTF8.GetBytes(Saves(_sum));

        public override void ReadSnapshot(byte[] snapshot) =>
            _sum = double.Parse(Encoding.UTF8.GetString(snapshot), CultureInfo.InvariantCulture);
    }
}
