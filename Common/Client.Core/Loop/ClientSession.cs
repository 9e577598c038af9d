using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// The session in which a client sends its writes: opened with the first one, kept alive, opened anew when it has
/// expired, closed with the client. Gives out sequences and knows what is acknowledged. Used by the client's thread
/// only.
/// </summary>
/// <param name="owner">Owns the requests about the session.</param>
/// <param name="isWanted">Whether writes go out in a session.</param>
/// <param name="timeout">Deadline of one request about the session.</param>
/// <param name="logger">Where lines go.</param>
internal sealed class ClientSession(ClientLoop owner, bool isWanted, TimeSpan timeout, ILogger logger)
{
    // Thrice within its life, so that one lost message costs nothing.
    private const int KeepsPerTimeout = 3;

    // Whether a sequence is answered or given up; a ring from the lowest that is not on.
    private bool[] _isDone = [];
    private ulong _next = 1;
    private long _keepEveryMs = long.MaxValue;

    /// <summary>Where it stands.</summary>
    internal SessionState State { get; private set; } = isWanted ? SessionState.None : SessionState.Unsupported;

    /// <summary>The session; 0 while there is none.</summary>
    internal ulong Id { get; private set; }

    /// <summary>Shows that this client opened the session; 0 if the servers give no proof.</summary>
    internal ulong Proof { get; private set; }

    /// <summary>All sequences below are answered or given up.</summary>
    internal ulong AcknowledgedBelow { get; private set; } = 1;

    /// <summary>When the server is to be told that the client lives.</summary>
    internal long KeepDueMs { get; private set; } = long.MaxValue;

    /// <summary>How many more sequences may be given out.</summary>
    internal int Room => State == SessionState.Open ? _isDone.Length - (int)(_next - AcknowledgedBelow) : 0;

    /// <summary>Whether it has been closed, or was given up while it was.</summary>
    internal bool IsClosed { get; private set; }

    /// <summary>Opens a session, or keeps it alive, when that is due.</summary>
    /// <param name="dispatcher">Sends the requests.</param>
    /// <param name="nowMs">The time.</param>
    internal void Work(Dispatcher dispatcher, long nowMs)
    {
        if (dispatcher.NeedsSession)
        {
            State = SessionState.Opening;
            Ask(dispatcher, [], nowMs, result =>
            {
                Opened(result, Environment.TickCount64);
                if (result.Code == Code.DiskFull)
                    dispatcher.RefuseHeld(result);
            });
        }

        if (KeepDueMs > nowMs)
            return;
        ulong id = Id;
        Used(nowMs);
        Ask(dispatcher, Body(ChangeSession.Types.Action.Keep, AcknowledgedBelow), nowMs, result =>
        {
            if (result.Code == Code.SessionExpired)
                Lost(id);
        });
    }

    /// <summary>Begins to close the session; false when there is none.</summary>
    internal bool TryClose(Dispatcher dispatcher, long nowMs)
    {
        if (State != SessionState.Open)
            return false;
        Ask(dispatcher, Body(ChangeSession.Types.Action.Close, 0), nowMs, _ => IsClosed = true);
        return true;
    }

    /// <summary>The session is gone.</summary>
    internal void Lost(ulong session)
    {
        if (session != Id || State != SessionState.Open)
            return;
        logger.SessionExpired(session);
        State = SessionState.None;
        (Id, KeepDueMs) = (0, long.MaxValue);
    }

    /// <summary>Something was sent in it.</summary>
    internal void Used(long nowMs) => KeepDueMs = State == SessionState.Open ? nowMs + _keepEveryMs : long.MaxValue;

    /// <summary>Gives an operation its place in the session; there is room.</summary>
    internal void Assign(Operation operation) => (operation.Session, operation.Sequence) = (Id, _next++);

    /// <summary>An operation is answered or given up.</summary>
    internal void Done(Operation operation)
    {
        if (operation.Session == 0 || operation.Session != Id || operation.Sequence < AcknowledgedBelow)
            return;
        _isDone[(int)(operation.Sequence % (ulong)_isDone.Length)] = true;
        while (AcknowledgedBelow < _next)
        {
            ref bool isDone = ref _isDone[(int)(AcknowledgedBelow % (ulong)_isDone.Length)];
            if (!isDone)
                return;
            isDone = false;
            AcknowledgedBelow++;
        }
    }

    private void Opened(in ClientResult result, long nowMs)
    {
        State = SessionState.None;
        if (result.Code is Code.BadRequest or Code.Internal)
            State = SessionState.Unsupported;
        if (result.Code != Code.Ok)
            return;
        var reader = new WireReader(result.Payload.Span);
        (ulong timeoutMs, ulong sequencesMax) = (0, 0);
        Proof = 0;
        while (reader.Read())
        {
            switch (reader.Field)
            {
                case SessionOpened.SessionFieldNumber:
                    Id = reader.Number;
                    break;
                case SessionOpened.ProofFieldNumber:
                    Proof = reader.Number;
                    break;
                case SessionOpened.TimeoutMsFieldNumber:
                    timeoutMs = reader.Number;
                    break;
                case SessionOpened.SequencesMaxFieldNumber:
                    sequencesMax = reader.Number;
                    break;
            }
        }
        logger.SessionOpened(Id);
        State = SessionState.Open;
        _isDone = new bool[(int)Math.Clamp(sequencesMax, 1, 1 << 16)];
        (_next, AcknowledgedBelow) = (1, 1);
        _keepEveryMs = (long)Math.Clamp(timeoutMs / KeepsPerTimeout, 1, int.MaxValue);
        Used(nowMs);
    }

    private void Ask(Dispatcher dispatcher, byte[] body, long nowMs, Action<ClientResult> ended)
    {
        long deadlineMs = timeout < TimeSpan.Zero ? long.MaxValue : nowMs + (long)timeout.TotalMilliseconds;
        var operation = new Operation(owner) { Ended = ended, SilenceMs = owner.SilenceMsOf(Traffic.Other) };
        operation.Begin(OperationKind.ChangeSession, body, null, deadlineMs, inline: true);
        dispatcher.Accept(operation);
    }

    private byte[] Body(ChangeSession.Types.Action action, ulong acknowledgedBelow) =>
        new ChangeSession { Action = action, Session = Id, AcknowledgedBelow = acknowledgedBelow }.ToByteArray();
}

/// <summary>Where a client stands with its session.</summary>
internal enum SessionState
{
    /// <summary>There is none; the next write opens one.</summary>
    None,

    /// <summary>It is asked for; writes wait.</summary>
    Opening,

    /// <summary>Writes go out in it.</summary>
    Open,

    /// <summary>The client wants none, or the servers keep none: writes go out without.</summary>
    Unsupported,
}
