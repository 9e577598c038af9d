using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Replica;

public sealed class CutShortFrameTests : IDisposable
{
    private readonly SessionWorld _world = new();

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Nothing_is_done_of_a_frame_that_was_cut_short()
    {
        var two = new Requests
        {
            Requests_ =
            {
                new Request { Id = 1, Write = SessionWorld.Set("first", "1") },
                new Request { Id = 2, Write = SessionWorld.Set("second", "2") },
            },
        };
        byte[] frame = two.ToByteArray();
        _world.SendFrame(frame[..^1]);
        _world.RunUntil(() => _world.Answer(0) is not null);
        _world.Run(5);
        Assert.Equal(Code.BadRequest, _world.Answer(0)!.Code);
        Assert.Null(_world.Answer(1));
        Assert.Null(_world.Value("first"));

        _world.SendFrame(frame);
        _world.RunUntil(() => _world.Answer(2) is not null);
        Assert.Equal("1", _world.Value("first"));
        Assert.Equal("2", _world.Value("second"));
    }
}
