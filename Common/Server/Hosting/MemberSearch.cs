using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>
/// Repeats the join of a replica or Logger while it has lost touch with its cluster. The member that it asks learns its
/// address, and names the others. Owned by the loop; no call blocks.
/// </summary>
internal sealed class MemberSearch(ZmqContext context, HostEndpoint join, JoinRequest request) : IDisposable
{
    private const int TimeoutMs = 5_000;
    private const long PauseMicrosMin = 1_000_000;
    private const long PauseMicrosMax = 8_000_000;

    // As a move, it does not bring back a node that an operator has removed.
    private readonly byte[] _request = new JoinRequest(request) { Moved = true }.ToByteArray();
    private JoinAttempt? _attempt;
    private long _pauseMicros = PauseMicrosMin;
    private long _askAtMicros;

    /// <summary>The node as it wants to be named.</summary>
    public Member Member { get; } = request.Member;

    /// <summary>Whether it waits for a response.</summary>
    public bool IsAsking => _attempt is not null;

    /// <summary>Whether it was ever refused because the node has the data of another cluster.</summary>
    public bool HasMetOtherCluster { get; private set; }

    /// <summary>One round.</summary>
    /// <param name="isLost">Whether the known members deliver nothing, or do not know where the node is.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <returns>The members, if the cluster has just named them.</returns>
    public Member[]? Work(bool isLost, long nowMicros)
    {
        if (!isLost)
        {
            Pause(PauseMicrosMin, nowMicros);
            return null;
        }
        if (nowMicros < _askAtMicros)
            return null;
        JoinReply? reply = null;
        try
        {
            _attempt ??= new JoinAttempt(context, new Endpoint(join.Host, join.Port), _request, TimeoutMs);
            _attempt.Look();
            if (!_attempt.IsOver)
                return null;
            reply = _attempt.Reply;
            HasMetOtherCluster |= reply is not null && ReleasedTexts.SaysOtherCluster(reply);
        }
        catch (Exception error) when (error is ChorusException or ZmqException)
        {
            // Another server has that address now. The known members may still come back.
        }
        Pause(Math.Min(2 * _pauseMicros, PauseMicrosMax), nowMicros);
        return reply is { Code: Code.Ok } ? [.. reply.Members] : null;
    }

    /// <summary>Ends the attempt under way.</summary>
    public void Dispose()
    {
        _attempt?.Dispose();
        _attempt = null;
    }

    private void Pause(long micros, long nowMicros)
    {
        Dispose();
        _pauseMicros = micros;
        _askAtMicros = nowMicros + micros;
    }
}
