using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Replica;

public sealed class LargeCommandTests : IDisposable
{
    private readonly SessionWorld _world = new();

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_command_that_is_longer_than_the_log_takes_is_refused_and_the_leader_goes_on()
    {
        // Each value is within its limit.
        KvCommand edit = Put("first");
        edit.Operation = KvCommand.Types.Operation.Edit;
        edit.Also.Add(Put("second").ToByteString());
        edit.Also.Add(Put("third").ToByteString());
        ulong session = _world.Open();
        Assert.Equal(Code.TooLarge, _world.Ask(new Request { Write = edit.ToByteString() }).Code);
        Assert.Equal(Code.TooLarge, _world.Ask(SessionWorld.Write(session, 1, edit.ToByteString())).Code);
        Assert.Equal(Code.Ok, _world.Ask(SessionWorld.Write(session, 1, SessionWorld.Set("key", "value"))).Code);
        Assert.Null(_world.Value("first"));
    }

    private static KvCommand Put(string key) => new()
    {
        Key = ByteString.CopyFromUtf8(key),
        Value = ByteString.CopyFrom(new byte[1 << 20]),
    };
}
