using Chorus.Common.Protocol;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Timers;

/// <summary>Sets, replaces and cancels timers, alone and in transactions, and changes their topics.</summary>
internal sealed class TimerUser(TopicCaller caller, TimerLedger ledger)
{
    public const string EverySecond = "* * * * * *";

    private static readonly string[] Topics = ["a", "a", "b", "c"];

    private readonly SeededRandom _random = caller.Random;
    private readonly int _names = caller.Random.Pick([2, 6, 100]);
    private readonly long _delayMicrosMax = caller.Random.Pick([20_000L, 400_000]);
    private readonly double _thinkMicros = caller.Random.Pick([15_000.0, 60_000]);
    private int _number;

    public static TopicStep Schedule(string topic, TimerStep timer, string value, string? key = null)
    {
        var message = new TopicMessage { Value = ByteString.CopyFromUtf8(value) };
        if (key is not null)
            message.Key = ByteString.CopyFromUtf8(key);
        ByteString messages = new TopicMessages { Messages = { message } }.ToByteString();
        return new TopicStep { Kind = Kind.Schedule, Topic = topic, Timer = timer, Messages = messages };
    }

    public static TopicStep Cancel(string topic, string name, bool isPrefix = false) =>
        new() { Kind = Kind.Cancel, Topic = topic, Timer = new TimerStep { Name = name, Prefix = isPrefix } };

    /// <summary>The topic has no consumer, so it is full at 1,000 bytes until it is trimmed.</summary>
    public static TopicStep Shrink(string topic) =>
        new() { Kind = Kind.Set, Topic = topic, Settings = new() { Bytes = 1_000, UntilConsumed = true } };

    public static TopicStep Enlarge(string topic) =>
        new() { Kind = Kind.Set, Topic = topic, Settings = new() { Bytes = 0 } };

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (caller.IsRunning)
            caller.Write(NextCommand(), _ => caller.After(_thinkMicros, Think));
    }

    private byte[] NextCommand()
    {
        if (_random.Chance(0.08))
            return TopicCommand.Write(NextChange(_random.Pick(Topics)));
        TopicStep[] steps = [.. Enumerable.Range(0, _random.Pick([1, 1, 2, 4])).Select(_ => NextStep())];
        if (_random.Chance(0.6))
            return TopicCommand.Write(steps);
        var condition = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Edit = KvEdit.Check,
            Key = ByteString.CopyFromUtf8("never"),
            Presence = _random.Chance(0.2) ? KvPresence.Present : KvPresence.Absent,
        };
        return TopicCommand.Write(condition, steps);
    }

    private TopicStep NextChange(string topic) => _random.Next(6) switch
    {
        0 => new() { Kind = Kind.Delete, Topic = topic },
        1 => new() { Kind = Kind.Trim, Topic = topic },
        2 => new() { Kind = Kind.Grow, Topic = topic, Settings = new() { Partitions = (uint)_random.Between(2, 4) } },
        3 => Cancel(topic, _random.Pick(["t1", "cron"]), isPrefix: true),
        4 => Enlarge(topic),
        _ => Shrink(topic),
    };

    private TopicStep NextStep()
    {
        string topic = _random.Pick(Topics);
        var timer = new TimerStep { Name = $"t{_random.Next(_names)}" };
        switch (_random.Next(10))
        {
            case 0 or 1:
                return Cancel(topic, timer.Name);
            case 2:
                timer.Name = _random.Pick(["cron", "cron", timer.Name]);
                timer.Cron = EverySecond;
                timer.Zone = _random.Pick(["", "", TimerWorkload.Zone]);
                break;
            case 3 or 4:
                long nowMicros = ledger.TimeMicros > 0 ? ledger.TimeMicros : SimulatedClock.UnixAtStart;
                timer.AtMicros = nowMicros + _random.Between(-_delayMicrosMax, _delayMicrosMax);
                break;
            case 5:
                timer.DelayMicros = TimerRules.DelayMicrosMax;
                break;
            default:
                timer.DelayMicros = _random.Between(0, _delayMicrosMax);
                break;
        }
        string value = $"{caller.Name}-{++_number}".PadRight(_random.Pick([0, 40, 300]));
        return Schedule(topic, timer, value, _random.Chance(0.5) ? $"k{_random.Next(5)}" : null);
    }
}
