using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Google.Protobuf;
using static Chorus.Tests.Topics.MessageWorld;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>A topic without a size leaves the last tenth of the disk to the others.</summary>
public sealed class HeadroomTests : IDisposable
{
    private const int DiskBytes = 8 << 20;
    private const int MessageBytes = 7_000;

    private readonly MessageWorld _world = new(voters: 1) { HeadroomBytes = DiskBytes / 10 };

    public HeadroomTests()
    {
        _world.Restart(_world.Cluster.Leader);
        _world.Cluster.Run(1_000);
        Leader.Storage.CapacityBytes = DiskBytes;
        var enable = new Request { Write = ByteString.CopyFrom(CommandVersions.Enable(CommandVersions.SafeDefaults)) };
        Assert.Equal(Code.Ok, _world.Cluster.Ask(enable).Code);
    }

    private Node Leader => _world.Cluster.Leader;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_forgotten_topic_is_reported_and_then_refused_while_the_others_go_on()
    {
        _world.Do(Publish("small", 100));
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "sized", Settings = new() { Bytes = 1 << 30 } });
        PublishToForgotten(DiskBytes * 3 / 10);
        Assert.Empty(Findings());
        PublishToForgotten(DiskBytes * 2 / 10);
        Assert.Equal(["topic_filling_disk forgotten"], Findings());

        Response refused = PublishUntilRefused(Publish("forgotten", MessageBytes));

        Assert.Equal(Code.DiskFull, refused.Code);
        Assert.Contains("Client topic set forgotten -size SIZE", refused.Cure);
        Assert.Equal(["topic_refused forgotten"], Findings());
        Assert.InRange(SummaryOf(Leader).Largest[0].Bytes, DiskBytes * 0.75, DiskBytes * 0.9);
        _world.Do(Publish("small", 100));
        _world.Do(Publish("new", 100));
        for (int i = 0; i < DiskBytes / 20 / MessageBytes; i++)
            _world.Do(Publish("sized", MessageBytes));
    }

    [Fact]
    public void A_disk_that_other_programs_have_nearly_filled_takes_small_topics()
    {
        _world.Do(Publish("orders", 100));
        Leader.Storage.CapacityBytes -= Leader.Storage.FreeBytes - (DiskBytes / 15);
        _world.Cluster.Run(300);

        _world.Do(Publish("orders", MessageBytes));

        Assert.Empty(Findings());
    }

    [Fact]
    public void A_trim_ends_the_refusal_although_its_files_are_still_there()
    {
        PublishUntilRefused(Publish("forgotten", MessageBytes));

        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "forgotten", Offset = 900 });

        _world.Do(Publish("forgotten", MessageBytes));
    }

    [Fact]
    public void A_compacted_topic_that_is_refused_gets_a_pass_at_once()
    {
        _world.Do(new TopicStep { Kind = Kind.CreateCompacted, Topic = "table", Settings = new() { Compact = true } });
        var message = new TopicMessage
        {
            Key = ByteString.CopyFromUtf8("k"),
            Value = ByteString.CopyFrom(new byte[MessageBytes]),
        };
        var step = new TopicStep(Publish("table", 0))
        {
            Messages = new TopicMessages { Messages = { message } }.ToByteString(),
        };

        Assert.Contains("has no size limit", PublishUntilRefused(step).Message);

        _world.RunUntil(() => _world.Cluster.Ask(Write(step)).Code == Code.Ok);
    }

    private void PublishToForgotten(int bytes)
    {
        for (int i = 0; i < bytes / MessageBytes; i++)
            _world.Do(Publish("forgotten", MessageBytes));
    }

    // The free space is measured four times a second.
    private Response PublishUntilRefused(TopicStep step)
    {
        for (int i = 0; ; i++)
        {
            Assert.InRange(i, 0, DiskBytes / MessageBytes);
            if (_world.Cluster.Ask(Write(step)) is { Code: not Code.Ok } refused)
                return refused;
            _world.Cluster.Run(20);
        }
    }

    private string[] Findings()
    {
        _world.Cluster.Run(600);
        return [.. TopicFindings.Of(Leader.Status()).Select(finding => $"{finding.Kind.Code} {finding.Topic}")];
    }
}
