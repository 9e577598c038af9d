using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Raft;
using Chorus.Tests.Replica;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Kvstore;

/// <summary>Every operation of the protocol is applied by every state machine, or refused before it is in the log.
/// </summary>
public sealed class OperationsTests
{
    /// <summary>What each operation leaves under a key that held 4; a new one gets its line here.</summary>
    private static readonly Dictionary<Operation, string?> Left = new()
    {
        [Operation.Get] = "4",
        [Operation.Set] = "7",
        [Operation.Delete] = null,
        [Operation.CompareAndSet] = "7",
        [Operation.Increment] = "6",
        [Operation.Edit] = "7",
    };

    /// <summary>What Kvstore alone applies.</summary>
    private static readonly Operation[] InMemoryOnly = [Operation.Edit];

    /// <summary>What can only be asked as a query.</summary>
    private static readonly Operation[] Queries = [Operation.Read, Operation.List, Operation.ReadMany];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Every_operation_of_the_protocol_does_the_same_in_every_state_machine(bool inFile)
    {
        foreach (Operation operation in Enum.GetValues<Operation>())
        {
            IStateMachine machine = Make(inFile);
            Apply(machine, 1, SessionWorld.Set("3", "4").ToByteArray());
            // The operations of the other parts change no key; their own folders test their effects.
            bool isKeyless = operation >= Operation.ShardChange;
            if (isKeyless || Queries.Contains(operation) || (inFile && InMemoryOnly.Contains(operation)))
            {
                Assert.Equal((operation, Code.BadRequest), (operation, machine.Validate(Command(operation), out _)));
                continue;
            }
            Assert.Equal(Code.Ok, Apply(machine, 2, Command(operation)));
            var value = new ArrayBufferWriter<byte>();
            Code code = machine.Query(SessionWorld.Get("3").ToByteArray(), value, out _);
            string? left = code == Code.Ok ? System.Text.Encoding.UTF8.GetString(value.WrittenSpan) : null;
            Assert.Equal((operation, Left[operation]), (operation, left));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_operation_that_is_not_known_is_refused_before_the_log_and_changes_nothing(bool inFile)
    {
        IStateMachine machine = Make(inFile);
        Apply(machine, 1, SessionWorld.Set("3", "4").ToByteArray());
        ulong digest = machine.Digest;
        foreach (int number in (int[])[Enum.GetValues<Operation>().Length, 77, int.MaxValue, -1])
        {
            byte[] command = Command((Operation)number);
            Assert.Equal(Code.BadRequest, machine.Validate(command, out string message));
            Assert.NotEmpty(message);
            Assert.Equal(Code.BadRequest, machine.Apply(new LogIndex(2), 0, command, new ArrayBufferWriter<byte>()));
            Assert.Equal(digest, machine.Digest);
        }
    }

    // KvSize takes what it does not know for no growth, so a new operation or step would pass a full quota.
    [Fact]
    public void Every_operation_and_step_that_creates_a_key_is_counted_against_the_memory_quota()
    {
        byte[][] commands =
        [
            .. Left.Keys.Select(Command),
            .. Enum.GetValues<KvEdit>().Select(step => new KvCommand
            {
                Operation = Operation.Edit,
                Key = ByteString.CopyFromUtf8("3"),
                Value = ByteString.CopyFromUtf8("7"),
                Edit = step,
            }.ToByteArray()),
        ];
        int growing = 0;
        foreach ((byte[] command, bool exists) in commands.SelectMany(one => new[] { (one, false), (one, true) }))
        {
            IStateMachine machine = Make(inFile: false);
            IStateSize size = machine.Find<IStateSize>()!;
            if (exists)
                Apply(machine, 1, SessionWorld.Set("3", "4").ToByteArray());
            long boundBytes = size.UsedBytes + size.GrowthBytesMax(command);
            long beforeBytes = size.UsedBytes;

            machine.Apply(new LogIndex(2), 0, command, new ArrayBufferWriter<byte>());

            string named = KvCommand.Parser.ParseFrom(command).ToString();
            Assert.True(size.UsedBytes <= boundBytes, $"KvSize.Growth does not count {named}");
            growing += size.UsedBytes > beforeBytes ? 1 : 0;
        }
        Assert.True(growing > 3);
    }

    [Fact]
    public void DiskStorage_names_itself_when_it_refuses_an_operation_of_Kvstore()
    {
        IStateMachine machine = Make(inFile: true);
        foreach (Operation operation in Queries)
        {
            Code code = machine.Query(Command(operation), new ArrayBufferWriter<byte>(), out string why);
            Assert.Equal(Code.BadRequest, code);
            Assert.StartsWith("DiskStorage", why, StringComparison.Ordinal);
        }
        machine.Validate(Command(Operation.Edit), out string message);
        Assert.StartsWith("DiskStorage has no expiry", message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_command_of_a_newer_version_stops_a_replica_rather_than_being_passed_over()
    {
        IStateMachine machine = new KvStateMachine();
        byte newer = (byte)(machine.CommandVersion + 1);
        var state = new ReplicatedState(machine, null);
        var header = new RecordHeader(0, new LogIndex(9), new Term(1), 0, 0, RecordKind.Command)
        {
            CommandVersion = newer,
        };
        var stopped = Assert.Throws<ReplicaStoppedException>(() => state.Apply(header, default, new()));
        Assert.Contains($"entry 9 holds a command of version {newer}", stopped.Message, StringComparison.Ordinal);
        Assert.Contains("newer program", stopped.Cure, StringComparison.Ordinal);
    }

    private static Code Apply(IStateMachine machine, ulong index, byte[] command)
    {
        Assert.Equal(Code.Ok, machine.Validate(command, out _));
        return machine.Apply(new LogIndex(index), 0, command, new ArrayBufferWriter<byte>());
    }

    private static byte[] Command(Operation operation) => new KvCommand
    {
        Operation = operation,
        Key = ByteString.CopyFromUtf8("3"),
        Value = ByteString.CopyFromUtf8("7"),
        Expected = ByteString.CopyFromUtf8("4"),
        Delta = 2,
    }.ToByteArray();

    private static IStateMachine Make(bool inFile)
    {
        if (!inFile)
            return new KvStateMachine();
        var owner = new SlotFileOwner(new SlotGeometry(20, 1024), Guid.Empty, 1, IsVolatile: false);
        return new SlotStateMachine(
            SlotFile.Open(new MemoryStorage(), SlotFile.DefaultName, owner), new LogIndex(100), null);
    }
}
