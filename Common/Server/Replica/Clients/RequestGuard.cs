using Chorus.Common.Protocol;
using Chorus.Common.State;
using Google.Protobuf;

namespace Chorus.Common.Replica;

/// <summary>
/// Checks the permissions of each request at the replica where it first arrives, and logs administration and refusals.
/// </summary>
internal sealed class RequestGuard(IStateMachine machine, AccessLog log)
{
    private readonly bool _isKeyValue = machine is IKeyValueState { IsKeyValue: true };

    /// <summary>
    /// Formats sample actions on another thread. Protobuf builds its reflection tables on first use, which would stall
    /// the loop at the first logged request; on a busy machine, for long enough to cause an election.
    /// </summary>
    public static void WarmUp() => new Thread(() =>
    {
        var change = new MemberChange { Action = MemberChange.Types.Action.Add, Id = "id" };
        _ = ActionOf(Request.ChangeMembersFieldNumber, new ChangeMembers { Changes = { change } }.ToByteArray());
        _ = new ShardEvent { Version = 1 }.ToString();
    })
    { Name = "warm-up", IsBackground = true }.Start();

    /// <summary>Why a request may not proceed; null if it may.</summary>
    /// <param name="connection">Who sent it.</param>
    /// <param name="field">Its field in <see cref="Request"/>.</param>
    /// <param name="body">The content of that field.</param>
    public Denial? Check(ClientConnection connection, int field, ReadOnlySpan<byte> body)
    {
        Principal? caller = connection.Caller;
        Rights needed = Permissions.OfRequest(field);
        if (caller is not null && Permissions.Check(caller, field, body, _isKeyValue, out needed) is { } denial)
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

    /// <summary>A serialized <see cref="Status"/>, as this caller may see it.</summary>
    public static byte[] StatusFor(Principal? caller, byte[] status)
    {
        if (caller?.Check(Rights.Log) is not { } denial)
            return status;
        Status visible = VisibleTopics.For(Status.Parser.ParseFrom(status), caller);
        visible.LogRefusal = denial.Message;
        return visible.ToByteArray();
    }

    private static string NameOf(int field) => Request.Descriptor.FindFieldByNumber(field)?.Name ?? "a request";

    // Null for the versions of the map that only record the progress of a move.
    private static string? ActionOf(ShardStep step) =>
        step.Kind != ShardStep.Types.Kind.SetMap ? $"shards {step.Kind}"
        : ShardCommand.Parse(ShardMap.Parser, step.Map.Span) is { History: [.., { Slots.Count: 0 } last] } map
            && last.Version == map.Version ? $"shards {last}"
        : null;

    // Null for a request that only reads the faults, or is malformed.
    private static string? ActionOf(int field, ReadOnlySpan<byte> body)
    {
        if (field == Request.WriteFieldNumber && ShardCommand.TryReadStep(body, out ShardStep? step, out _))
            return ActionOf(step);
        if (field is Request.WriteFieldNumber or Request.ReadFieldNumber)
            return KvCommandView.TryRead(body, out KvCommandView command) ? command.Operation.ToString() : null;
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
