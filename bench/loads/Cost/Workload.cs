using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Bench.Cost;

/// <summary>Callers that all write at once, in sessions, with the requests that the client library makes.</summary>
internal sealed class Workload
{
    public const int Keys = 1_000;

    private const int ConnectionsMax = 16;

    private readonly LocalCluster _cluster;
    private readonly Random _random = new(1);
    private readonly ClientConnection[] _connections;
    private readonly ulong[] _sessions;
    private readonly bool _publishes;
    private readonly int _callers;
    private readonly ByteString _value;
    private int _rounds;
    private int _keysWritten;
    private int _unchecked;

    /// <summary>Starts a cluster, and opens a session on each connection.</summary>
    public Workload(string folder, bool publishes, int callers, int valueBytes)
    {
        (_cluster, _publishes, _callers) = (new LocalCluster(folder), publishes, callers);
        byte[] value = new byte[valueBytes];
        _random.NextBytes(value);
        _value = ByteString.CopyFrom(value);
        _connections = [.. Enumerable.Range(0, Math.Min(callers, ConnectionsMax)).Select(
            number => new ClientConnection([(byte)number], delimited: false))];
        byte[] open = new Requests { Requests_ = { new Request { Id = 1, ChangeSession = new() } } }.ToByteArray();
        _cluster.Serve(_connections, [.. _connections.Select(_ => open)]);
        _sessions = [.. _cluster.TakeResponses().Select(one => SessionOpened.Parser.ParseFrom(one.Payload).Session)];
    }

    /// <summary>Makes the frames of the next rounds, in each of which every caller writes once.</summary>
    public byte[][][] Prepare(int rounds)
    {
        _unchecked += rounds * _callers;
        return [.. Enumerable.Range(0, rounds).Select(_ => NextRound())];
    }

    /// <summary>Has the cluster serve them. This is what is counted.</summary>
    public void Run(byte[][][] rounds)
    {
        foreach (byte[][] frames in rounds)
            _cluster.Serve(_connections, frames);
    }

    /// <summary>Throws unless every request has succeeded.</summary>
    public void Verify()
    {
        IList<Response> responses = _cluster.TakeResponses();
        if (responses.FirstOrDefault(response => response.Code != Code.Ok) is { } failure)
            throw new InvalidOperationException($"a request has failed: {failure}");
        if (responses.Count != _unchecked)
            throw new InvalidOperationException($"{_unchecked} requests got {responses.Count} responses");
        _unchecked = 0;
    }

    private byte[][] NextRound()
    {
        ulong first = (ulong)(_rounds++ * _callers) + 1;
        Requests[] frames = [.. _connections.Select(_ => new Requests())];
        for (int caller = 0; caller < _callers; caller++)
        {
            Requests frame = frames[caller % frames.Length];
            ulong sequence = first + (ulong)frame.Requests_.Count;
            frame.Requests_.Add(new Request
            {
                Id = sequence,
                Write = _publishes ? Publish(caller) : Set(),
                Session = _sessions[caller % frames.Length],
                Sequence = sequence,
                AcknowledgedBelow = first,
            });
        }
        return [.. frames.Select(frame => frame.ToByteArray())];
    }

    // Each key once, and then at random.
    private ByteString Set() => new KvCommand
    {
        Operation = KvCommand.Types.Operation.Set,
        Key = ByteString.CopyFromUtf8($"key{(_keysWritten < Keys ? _keysWritten++ : _random.Next(Keys)):D7}"),
        Value = _value,
    }.ToByteString();

    private ByteString Publish(int caller) => ByteString.CopyFrom(TopicCommand.Write(new TopicStep
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = "bench",
        Partition = 0,
        Messages = new TopicMessages { Messages = { new TopicMessage { Value = _value } } }.ToByteString(),
        Producer = $"producer{caller:D8}",
        Sequences = { (ulong)_rounds },
    }));
}
