using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Relaying;

/// <summary>
/// Recognizes clients of 0.2.0 and earlier that cannot reach the leader. They do not ask for a relay, but keep asking
/// who leads. If that request is relayed, the leader answers that it leads, and the client sends its requests here.
/// </summary>
/// <param name="defaultReads">The read mode of requests that name none.</param>
internal sealed class StrandedClients(ReadMode defaultReads)
{
    // A client that can reach the leader stops asking long before this.
    private const int AskingMsMin = 700;
    private const int PauseMsMax = 600;

    private readonly ConditionalWeakTable<ClientConnection, Asking> _asking = [];
    private Term _strandedIn;

    // The status request with which those clients look for the leader; its id is never used for a user's request.
    private static ReadOnlySpan<byte> Search => [0x0A, 6, 0x08, 0xFF, 0xFF, 0x3F, 0x22, 0];

    /// <summary>Whether a frame must go to the leader. Each term decides anew: the next leader may be near.</summary>
    public bool NeedsRelay(ClientConnection connection, ReadOnlySpan<byte> frame, RelayRoutes routes, long nowMs)
    {
        Term term = routes.Term;
        if (!frame.SequenceEqual(Search))
        {
            return _strandedIn == term && _asking.TryGetValue(connection, out Asking? known) && known.IsStranded
                && known.Term == term && NeedsLeader(frame);
        }
        if (routes.OtherLeader.Length == 0)
            return false;
        Asking asking = _asking.GetOrCreateValue(connection);
        if (asking.Term != term || (!asking.IsStranded && nowMs - asking.LastMs > PauseMsMax))
            (asking.Term, asking.FirstMs) = (term, nowMs);
        asking.LastMs = nowMs;
        if (asking.IsStranded)
            _strandedIn = term;
        return asking.IsStranded;
    }

    private bool NeedsLeader(ReadOnlySpan<byte> frame)
    {
        var requests = new WireReader(frame);
        while (requests.Read())
        {
            (bool isRead, ReadMode mode) = (false, defaultReads);
            var request = new WireReader(requests.Bytes);
            while (request.Read())
            {
                if (request.Field is Request.WriteFieldNumber or Request.ChangeSessionFieldNumber)
                    return true;
                isRead |= request.Field == Request.ReadFieldNumber;
                if (request.Field == Request.ReadsFieldNumber)
                    mode = (ReadMode)request.Number;
            }
            if (isRead && mode == ReadMode.Log)
                return true;
        }
        return false;
    }

    private sealed class Asking
    {
        public Term Term { get; set; }

        public long FirstMs { get; set; }

        public long LastMs { get; set; }

        public bool IsStranded => LastMs - FirstMs >= AskingMsMin;
    }
}
