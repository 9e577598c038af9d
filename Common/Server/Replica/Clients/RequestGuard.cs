using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Replica;

/// <summary>
/// Checks the permissions of each request at the replica where it first arrives, and logs administration and refusals.
/// </summary>
internal class RequestGuard(AccessLog log)
{
    /// <summary>
    /// Formats sample actions on another thread. Protobuf builds its reflection tables on first use, which would stall
    /// the loop at the first logged request; on a busy machine, for long enough to cause an election.
    /// </summary>
    public void WarmUp() => new Thread(FormatSamples) { Name = "warm-up", IsBackground = true }.Start();

    /// <summary>Why a request may not proceed; null if it may.</summary>
    /// <param name="connection">Who sent it.</param>
    /// <param name="field">Its field in <see cref="Request"/>.</param>
    /// <param name="body">The content of that field.</param>
    public Denial? Check(ClientConnection connection, int field, ReadOnlySpan<byte> body)
    {
        Principal? caller = connection.Caller;
        Rights needed = Permissions.OfRequest(field);
        if (caller is not null && Authorize(caller, field, body, out needed) is { } denial)
        {
            log.Refused(caller.Description, connection.Traffic?.Address, NameOf(field), denial.Message);
            return denial;
        }
        if ((needed & (Rights.Administer | Rights.Member)) == Rights.Administer && ActionOf(field, body) is { } action)
            log.Administers(caller?.Description, connection.Traffic?.Address, action);
        return null;
    }

    /// <summary>
    /// The same for a serialized <see cref="Request"/> that is passed on under this node's CURVE key. The target may be
    /// newer, so every field that could be a body counts.
    /// </summary>
    public Denial? CheckRelayed(ClientConnection connection, ReadOnlySpan<byte> request)
    {
        for (var fields = new WireReader(request); fields.Read();)
        {
            if (fields.IsDelimited && Check(connection, fields.Field, fields.Bytes) is { } denial)
                return denial;
        }
        return null;
    }

    /// <summary>A serialized <see cref="Request"/> as it is passed on for a caller.</summary>
    /// <returns>Empty if it must not be passed on, because its command is malformed.</returns>
    public virtual ReadOnlySpan<byte> ToRelay(Principal? caller, ReadOnlySpan<byte> request) => request;

    /// <summary>A serialized <see cref="Status"/>, as this caller may see it.</summary>
    public byte[] StatusFor(Principal? caller, byte[] status)
    {
        if (caller?.Check(Rights.Log) is not { } denial)
            return status;
        Status visible = VisibleTo(caller, Status.Parser.ParseFrom(status));
        visible.LogRefusal = denial.Message;
        return visible.ToByteArray();
    }

    /// <summary>Checks a request whose command means nothing here, so that no prefix can cover it.</summary>
    protected virtual Denial? Authorize(Principal caller, int field, ReadOnlySpan<byte> body, out Rights needed) =>
        Permissions.Check(caller, field, body, false, out needed);

    /// <summary>A status without what a caller's prefixes exclude.</summary>
    protected virtual Status VisibleTo(Principal caller, Status status) => status;

    /// <summary>The line for the audit log of a write that administers; null: none.</summary>
    protected virtual string? ActionOf(ReadOnlySpan<byte> write) => null;

    /// <summary>See <see cref="WarmUp"/>.</summary>
    protected virtual void FormatSamples()
    {
        var change = new MemberChange { Action = MemberChange.Types.Action.Add, Id = "id" };
        _ = ActionOf(Request.ChangeMembersFieldNumber, new ChangeMembers { Changes = { change } }.ToByteArray());
    }

    private static string NameOf(int field) => Request.Descriptor.FindFieldByNumber(field)?.Name ?? "a request";

    // Null for a request that only reads the faults, or is malformed.
    private string? ActionOf(int field, ReadOnlySpan<byte> body)
    {
        if (field is Request.WriteFieldNumber or Request.ReadFieldNumber)
            return field == Request.WriteFieldNumber ? ActionOf(body) : null;
        if (field == Request.ChangeFaultsFieldNumber && body.IsEmpty)
            return null;
        try
        {
            return $"{NameOf(field)} {Request.Descriptor.FindFieldByNumber(field).MessageType.Parser.ParseFrom(body)}";
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }
}
