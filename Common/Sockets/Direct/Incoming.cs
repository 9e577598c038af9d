namespace Chorus.Common.Messaging;

/// <summary>
/// Hands out what a <see cref="DirectSocket"/> has received: one message of each connection in turn, in the shape that
/// belongs to the type of the socket. Used under the socket's lock.
/// </summary>
internal sealed class Incoming(SocketType type, SocketSettings settings, RequestReplyState dialogue)
{
    // What subscribers ask for beyond so much that was not looked at waits on their connections.
    private const int NoticesMax = 1_000;

    private readonly Queue<ReceiveBuffer> _inlets = new();
    private readonly Queue<Notice> _notices = new();
    private readonly TopicTable _topics = new();
    private readonly List<(byte[] Topic, int Count)> _wanted = [];
    private ReceiveBuffer? _begun;

    /// <summary>Whether a frame can be taken.</summary>
    internal bool HasMessage => _begun is not null || (IsPublisher ? _notices.Count : _inlets.Count) > 0;

    /// <summary>Topics that a SUB has subscribed to.</summary>
    internal IEnumerable<byte[]> Wanted => _wanted.Select(static one => one.Topic);

    private bool IsPublisher => type is SocketType.Publisher or SocketType.XPublisher;

    /// <summary>Whole messages have come.</summary>
    internal void Heard(ReceiveBuffer inlet)
    {
        if (IsPublisher)
            Absorb(inlet);
        else if (type == SocketType.Subscriber && !ReferenceEquals(inlet, _begun))
            PassOver(inlet);
        Queue(inlet);
    }

    /// <summary>Takes a frame.</summary>
    internal bool TryTake(ZmqMessage message)
    {
        if (IsPublisher)
            return TryTakeNotice(message);
        if (_begun is null)
        {
            if (!TryBegin())
                return false;
            if (type == SocketType.Router)
            {
                message.Set(_begun!.Identity, more: true, _begun.Descriptor, _begun.Caller);
                return true;
            }
        }

        ReceiveBuffer inlet = _begun!;
        if (inlet.Take(message))
            return true;
        _begun = null;
        if (type == SocketType.Request)
            dialogue.End();
        if (type == SocketType.Subscriber)
            PassOver(inlet);
        Queue(inlet);
        inlet.Wire?.GoOn();
        return true;
    }

    /// <summary>Finds who gets a message of a publisher.</summary>
    internal void FindSubscribers(ReadOnlySpan<byte> message, List<ZmtpConnection> wires) =>
        _topics.Find(message, wires);

    /// <summary>Somebody subscribed at a publisher, or no longer does.</summary>
    internal void Subscribed(ZmtpConnection wire, ReadOnlySpan<byte> topic, bool isAdded)
    {
        bool isNews = isAdded ? _topics.Add(wire, topic) || settings.XPublisherVerbose : _topics.Remove(wire, topic);
        if (isNews)
            Tell([isAdded ? (byte)1 : (byte)0, .. topic], more: false, wire.Inlet.Descriptor);
    }

    /// <summary>A connection of a publisher has ended.</summary>
    internal void Left(ZmtpConnection wire)
    {
        foreach (byte[] topic in _topics.Leave(wire))
            Tell([0, .. topic], more: false, wire.Inlet.Descriptor);
    }

    /// <summary>A SUB subscribes.</summary>
    /// <returns>Whether it had not.</returns>
    internal bool Want(ReadOnlySpan<byte> topic)
    {
        int at = Find(topic);
        if (at >= 0)
            _wanted[at] = (_wanted[at].Topic, _wanted[at].Count + 1);
        else
            _wanted.Add((topic.ToArray(), 1));
        return at < 0;
    }

    /// <summary>A SUB takes a subscription back.</summary>
    /// <returns>Whether none of that topic is left.</returns>
    internal bool Unwant(ReadOnlySpan<byte> topic)
    {
        int at = Find(topic);
        if (at < 0)
            return false;
        _wanted[at] = (_wanted[at].Topic, _wanted[at].Count - 1);
        if (_wanted[at].Count > 0)
            return false;
        _wanted.RemoveAt(at);
        // What has come for it already is not handed out.
        for (int i = _inlets.Count; i > 0; i--)
        {
            ReceiveBuffer inlet = _inlets.Dequeue();
            inlet.IsQueued = false;
            PassOver(inlet);
            Queue(inlet);
            inlet.Wire?.GoOn();
        }

        return true;
    }

    /// <summary>Lets go of everything.</summary>
    internal void Release()
    {
        _begun?.Release();
        while (_inlets.TryDequeue(out ReceiveBuffer? inlet))
            inlet.Release();
        _notices.Clear();
        _begun = null;
    }

    private void Queue(ReceiveBuffer inlet)
    {
        if (inlet.IsQueued || inlet.Messages == 0 || ReferenceEquals(inlet, _begun))
            return;
        inlet.IsQueued = true;
        _inlets.Enqueue(inlet);
    }

    private bool TryBegin()
    {
        if (dialogue.Partner is null ? type == SocketType.Request : type == SocketType.Reply)
            throw ZmqException.Last("receiving", Errno.WrongState);
        while (_inlets.TryDequeue(out ReceiveBuffer? inlet))
        {
            inlet.IsQueued = false;
            bool isWhole = type switch
            {
                SocketType.Request => dialogue.TryTakeAnswer(inlet),
                SocketType.Reply => dialogue.TryTakeQuestion(inlet),
                _ => true,
            };
            if (isWhole)
            {
                _begun = inlet;
                return true;
            }

            Queue(inlet);
            inlet.Wire?.GoOn();
        }

        return false;
    }

    private int Find(ReadOnlySpan<byte> topic)
    {
        for (int i = 0; i < _wanted.Count; i++)
        {
            if (topic.SequenceEqual(_wanted[i].Topic))
                return i;
        }

        return -1;
    }

    // A publisher may not have heard yet what is no longer wanted.
    private void PassOver(ReceiveBuffer inlet)
    {
        while (inlet.Messages > 0 && !IsWanted(inlet.First(out _)))
        {
            while (inlet.Take(null))
            {
            }
        }
    }

    private bool IsWanted(ReadOnlySpan<byte> message)
    {
        foreach ((byte[] topic, _) in _wanted)
        {
            if (message.StartsWith(topic))
                return true;
        }

        return false;
    }

    private void Absorb(ReceiveBuffer inlet)
    {
        if (!inlet.IsLive)
            inlet.Release();
        while (inlet.Messages > 0 && _notices.Count < NoticesMax)
        {
            ReadOnlySpan<byte> first = inlet.First(out bool more);
            if (!more && first.Length > 0 && first[0] <= 1)
                Subscribed(inlet.Wire!, first[1..], isAdded: first[0] == 1);
            else if (more || first.Length > 0)
                Tell(first.ToArray(), more, inlet.Descriptor);
            while (inlet.Take(null))
            {
                first = inlet.First(out more);
                Tell(first.ToArray(), more, inlet.Descriptor);
            }
        }
    }

    private void Tell(byte[] frame, bool more, int descriptor)
    {
        if (type == SocketType.XPublisher)
            _notices.Enqueue(new Notice(frame, more, descriptor));
    }

    private bool TryTakeNotice(ZmqMessage message)
    {
        if (!_notices.TryDequeue(out Notice notice))
            return false;
        message.Set(notice.Frame, notice.More, notice.Descriptor, caller: null);
        for (int i = _notices.Count == 0 ? _inlets.Count : 0; i > 0; i--)
        {
            ReceiveBuffer inlet = _inlets.Dequeue();
            inlet.IsQueued = false;
            Heard(inlet);
            inlet.Wire?.GoOn();
        }

        return true;
    }

    private readonly record struct Notice(byte[] Frame, bool More, int Descriptor);
}
