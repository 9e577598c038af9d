using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>Whole messages, for tests that wait for them.</summary>
internal static class SocketMessages
{
    public static void SendMessage(this ZmqSocket socket, params byte[][] frames)
    {
        socket.Options.SendTimeoutMs = Waiting.PatienceMs;
        foreach ((int i, byte[] frame) in frames.Index())
            Assert.True(socket.SendFrame(frame, more: i < frames.Length - 1));
    }

    public static byte[][] ReceiveMessage(this ZmqSocket socket)
    {
        socket.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        using var message = new ZmqMessage();
        List<byte[]> frames = [];
        do
        {
            Assert.True(socket.ReceiveFrame(message), "no message has come");
            frames.Add(message.ToArray());
        }
        while (message.More);
        return [.. frames];
    }

    /// <summary>Takes events up to one of this kind.</summary>
    public static void Await(this SocketMonitor monitor, SocketEventKind kind) =>
        Waiting.Until(() => monitor.TryReceive(out SocketEvent happened) && happened.Kind == kind, $"{kind}");
}
