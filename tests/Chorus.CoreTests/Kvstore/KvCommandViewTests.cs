using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Kvstore;

public sealed class KvCommandViewTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(127)]
    [InlineData(128)]
    [InlineData(20_000)]
    public void Writes_what_the_protobuf_library_writes_and_reads_it_back(int valueLength)
    {
        byte[] key = [0, 255, 10];
        byte[] value = [.. Enumerable.Range(0, valueLength).Select(i => (byte)i)];
        foreach (Operation operation in Enum.GetValues<Operation>().Where(HasKey))
        {
            var message = new KvCommand
            {
                Operation = operation,
                Key = ByteString.CopyFrom(key),
                Value = ByteString.CopyFrom(value),
            };
            var output = new ArrayBufferWriter<byte>();
            KvCommandView.Write(output, operation, key, value);
            Assert.Equal(message.ToByteArray(), output.WrittenSpan);

            Assert.True(KvCommandView.TryRead(output.WrittenSpan, out KvCommandView view));
            Assert.Equal(operation, view.Operation);
            Assert.Equal(key, view.Key);
            Assert.Equal(value, view.Value);
        }
    }

    [Fact]
    [Trait("Run", "long")]
    public void Agrees_with_the_protobuf_library_on_many_mutated_commands() =>
        Agrees_with_the_protobuf_library_on_mutated_commands(200_000);

    [Theory]
    [InlineData(20_000)]
    public void Agrees_with_the_protobuf_library_on_mutated_commands(int commands)
    {
        var random = new Random(42);
        byte[] whole = new KvCommand
        {
            Operation = Operation.Set,
            Key = ByteString.CopyFromUtf8("key"),
            Value = ByteString.CopyFromUtf8("value"),
        }.ToByteArray();
        int accepted = 0;
        for (int i = 0; i < commands; i++)
        {
            byte[] bytes = [.. whole[..random.Next(whole.Length + 1)], .. Noise(random)];
            for (int changes = random.Next(3); changes > 0 && bytes.Length > 0; changes--)
                bytes[random.Next(bytes.Length)] = (byte)random.Next(random.Next(2) == 0 ? 32 : 256);
            accepted += Compare(bytes) ? 1 : 0;
        }
        Assert.True(accepted > commands / 200, $"{accepted} accepted");
    }

    [Fact]
    public void The_shortcut_for_usual_edits_agrees_with_the_full_check()
    {
        var random = new Random(7);
        KvCommand Step() => new()
        {
            Key = ByteString.CopyFromUtf8(random.Next(20) == 0 ? "" : "key"),
            Edit = (KvEdit)random.Next(random.Next(10) == 0 ? 12 : 3),
            Presence = (KvPresence)random.Next(random.Next(10) == 0 ? 5 : 3),
        };
        int[] verdicts = new int[2];
        for (int i = 0; i < 20_000; i++)
        {
            KvCommand edit = Step();
            edit.Operation = Operation.Edit;
            for (int more = random.Next(3); more > 0; more--)
                edit.Also.Add(Step().ToByteString());
            if (i % 20 == 0)
                edit.Also.Add(Enumerable.Repeat(Step().ToByteString(), KvEditView.StepsMax - 2));
            byte[] bytes = edit.ToByteArray();
            for (int changes = random.Next(3); changes > 0; changes--)
                bytes[random.Next(bytes.Length)] = (byte)random.Next(random.Next(2) == 0 ? 32 : 256);
            var command = new StoreCommand(bytes);
            if (command.Operation != Operation.Edit)
                continue;
            bool isSound = KvEditView.IsSound(bytes);
            Assert.True(isSound == (command.Part == StorePart.Keys), Convert.ToHexString(bytes));
            verdicts[isSound ? 1 : 0]++;
        }
        Assert.All(verdicts, count => Assert.True(count > 2_000));
    }

    [Fact]
    public void Passes_over_fields_of_later_versions()
    {
        byte[] later = Convert.FromHexString("1201412005290102030405060708" + "35010203043a02090943080144");
        Assert.True(KvCommandView.TryRead(later, out KvCommandView view));
        Assert.Equal("A"u8, view.Key);
        Assert.True(Compare(later));
    }

    [Fact]
    public void Deeply_nested_unknown_groups_are_refused_without_harm()
    {
        byte[] deep = [.. Enumerable.Repeat((byte)0x43, 100_000), .. Enumerable.Repeat((byte)0x44, 100_000)];
        Assert.False(KvCommandView.TryRead(deep, out _));
    }

    // The operations of sharding and of topics have readers of their own.
    private static bool HasKey(Operation operation) =>
        operation is < Operation.ShardChange or Operation.Changes or Operation.Past;

    private static bool Compare(byte[] bytes)
    {
        bool read = KvCommandView.TryRead(bytes, out KvCommandView view);
        KvCommand? expected = null;
        try
        {
            expected = KvCommand.Parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException)
        {
        }
        bool known = expected is not null && Enum.IsDefined(expected.Operation) && HasKey(expected.Operation)
            && (!expected.Key.IsEmpty || expected.Operation is Operation.List or Operation.Changes or Operation.Past)
            && (expected.Operation != Operation.Edit || KvEditView.IsSound(bytes));
        if (known != read && !HasOverlongNumber(bytes))
            Assert.Fail(Convert.ToHexString(bytes));
        if (read)
        {
            Assert.Equal(expected!.Operation, view.Operation);
            Assert.Equal(expected.Key.Span, view.Key);
            Assert.Equal(expected.Value.Span, view.Value);
        }
        return read;
    }

    // Tags and lengths of more than 32 bits: refused here, cut to 32 bits by the library for C#.
    private static bool HasOverlongNumber(byte[] bytes)
    {
        int run = 0;
        foreach (byte part in bytes)
        {
            run = part >= 0x80 ? run + 1 : 0;
            if (run >= 4)
                return true;
        }
        return false;
    }

    private static byte[] Noise(Random random)
    {
        byte[] noise = new byte[random.Next(3) == 0 ? random.Next(30) : 0];
        random.NextBytes(noise);
        return noise;
    }
}
