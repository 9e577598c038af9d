using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>The .NET client. It reads from the leader or one replica, and may reach one relay only.</summary>
/// <remarks>A relayed client has a prefix limit, so it must prove its sessions.</remarks>
internal sealed class Library(Cluster cluster, bool isKvstore, Node? readFrom = null, Node? relay = null) : IProtocol
{
    private readonly KvClient _kv = new((relay is null ? cluster.Options : cluster.LimitedOptions) with
    {
        Servers = [relay?.Port ?? cluster.Servers],
        ListedServersOnly = relay is not null,
        ReadFrom = readFrom?.Port,
    });

    private int _writes;

    public string Name => relay is not null ? "a relayed client" : isKvstore ? "Kvstore" : "DiskStorage";

    public bool HasTransactions => isKvstore;

    public bool HasExpiry => isKvstore;

    public async Task<Outcome> WriteAsync(Write write)
    {
        string key = write.Keys[0];
        // A condition always holds, because the key has one writer. It fails if a retry is applied a second time.
        bool isConditional = _writes++ % 2 == 0;
        ClientResult result = await (write switch
        {
            { Keys.Length: > 1 } or { Lifetime: not null } =>
                _kv.EditAsync([.. write.Keys.Select(one => EditOf(one, write, isConditional))]),
            { Value: null } => _kv.DeleteAsync(key),
            _ when isConditional => _kv.CompareAndSetAsync(key, write.Previous, write.Value),
            _ => _kv.SetAsync(key, write.Value),
        });
        return result.Code switch
        {
            Code.Ok => Outcome.Acknowledged,
            Code.OutcomeUnknown or Code.SessionExpired => Outcome.Unknown,
            Code.NotLeader or Code.Overloaded or Code.DiskFull or Code.Refused => Outcome.Refused,
            _ => throw new ViolationException($"{Name} answers a write of {key} with {result}"),
        };
    }

    public async Task<Values?> ReadAsync(string[] keys)
    {
        if (keys.Length == 1)
        {
            ClientResult result = await _kv.GetAsync(keys[0]);
            return result.IsSuccess ? new Values([result.IsOk ? result.Text : null]) : null;
        }
        try
        {
            KeyReads reads = await _kv.ReadManyAsync(keys);
            return new Values(
                [.. reads.Entries.Select(one => one is null ? null : Encoding.UTF8.GetString(one.Value.Span))]);
        }
        catch (ClientException error) when (error.Result.Code != Code.BadRequest)
        {
            return null;
        }
    }

    public void Dispose() => _kv.Dispose();

    private static KeyEdit EditOf(string key, Write write, bool isConditional)
    {
        var edit = new KeyEdit(Encoding.UTF8.GetBytes(key), write.Value is null ? KvEdit.Delete : KvEdit.Put)
        {
            Value = Encoding.UTF8.GetBytes(write.Value ?? ""),
            Lifetime = write.Lifetime,
        };
        return !isConditional ? edit
            : write.Previous is null ? edit with { Presence = KvPresence.Absent }
            : edit with { Expected = Encoding.UTF8.GetBytes(write.Previous) };
    }
}
