using System.Buffers;
using System.Collections.Concurrent;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Messaging;

/// <summary>Answers the frame of a client at a transfer port.</summary>
/// <param name="frame">Unchecked, and valid during the call.</param>
/// <param name="caller">The owner of its CURVE key; null: everything is allowed.</param>
/// <param name="address">The address of its sender; null: unknown.</param>
/// <param name="reply">Sends a copy of a frame to that client. It may be called later, and by any thread.</param>
/// <returns>False if the frame is not that of a client.</returns>
internal delegate bool ClientFrameHandler(
    ReadOnlySpan<byte> frame, Principal? caller, string? address, Action<ReadOnlySpan<byte>> reply);

/// <summary>Carries responses from any thread to the one that owns a transfer socket.</summary>
internal sealed class ClientReplies
{
    private readonly ConcurrentQueue<Reply> _ready = [];

    /// <summary>Wakes the socket's thread.</summary>
    public Action? Wake { get; set; }

    /// <summary>The way back to one client.</summary>
    public Action<ReadOnlySpan<byte>> To(byte[] identity, ConnectionTraffic traffic) => frame =>
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(frame.Length);
        frame.CopyTo(buffer);
        _ready.Enqueue(new Reply(identity, traffic, buffer, frame.Length));
        Wake?.Invoke();
    };

    /// <summary>Sends those that are ready. Called by the socket's thread.</summary>
    public void Send(RouterSocket socket, ListenerWatch watch)
    {
        for (int count = _ready.Count; count > 0 && _ready.TryDequeue(out Reply reply); count--)
        {
            // Another caller may have connected under the same routing id meanwhile.
            if (!reply.Traffic.IsReplaced && socket.TrySendFrame(reply.Identity, more: true))
                socket.TrySendFrame(reply.Buffer.AsSpan(0, reply.Length), more: false);
            watch.Sent(reply.Traffic, reply.Length);
            ArrayPool<byte>.Shared.Return(reply.Buffer);
        }
    }

    private readonly record struct Reply(byte[] Identity, ConnectionTraffic Traffic, byte[] Buffer, int Length);
}
