using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Simulation.Network;

/// <summary>Transfer ports that respond at once, and offer no stream.</summary>
/// <param name="answer">Gets the address and the request; null refuses it.</param>
internal sealed class InlineSources(Func<string, TopicTransferRequest, IMessage?> answer) : ITransferClientTransport
{
    private readonly Queue<(string Address, byte[] Header, byte[] Body)> _replies = new();

    /// <summary>Whether a connection can be made to an address.</summary>
    public Predicate<string> IsUp { get; init; } = _ => true;

    /// <summary>What their descriptions say.</summary>
    public bool HasTopics { get; set; } = true;

    public ArchiveWorker NewWorker(string name, TopicArchive archive, IClock clock)
    {
        var client = new TopicTransferClient(this, Guid.Empty, clock, firstId: 0);
        var parts = new ArchiveParts(name, archive, client, new ArchivePace(), clock, NullLogger.Instance);
        return new ArchiveWorker(parts, this, Guid.Empty);
    }

    /// <summary>Lets a worker do all that it can without waiting for its clock.</summary>
    public void Run(ArchiveWorker worker, IClock clock, ArchiveSources sources, LogIndex recorded)
    {
        while (worker.Work(sources, recorded) <= clock.MonotonicMicros || _replies.Count > 0)
        {
        }
    }

    /// <summary>The same, beginning with a request for the catalog whether that is due or not.</summary>
    public void Poll(ArchiveWorker worker, IClock clock, ArchiveSources sources)
    {
        worker.Choice.Work(ArchiveSources.None, default);
        Run(worker, clock, sources, default);
    }

    public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
    {
        if (!IsUp(address) || !TransferHeader.TryDecode(header, out TransferHeader asked))
            return false;
        bool isDescribe = asked.Type == TransferMessageType.Describe;
        IMessage? response = isDescribe
            ? new LogDescription { HasTopics = HasTopics }
            : answer(address, TopicTransferRequest.Parser.ParseFrom(body));
        (response as TopicCatalog)?.Streams = false;
        TransferMessageType type = isDescribe ? TransferMessageType.Description : TransferMessageType.TopicReply;
        byte[] reply = new byte[TransferHeader.SizeBytes];
        (asked with { Type = response is null ? TransferMessageType.Refused : type }).Encode(reply);
        _replies.Enqueue((address, reply, response?.ToByteArray() ?? []));
        return true;
    }

    public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
    {
        bool any = _replies.TryDequeue(out var reply);
        address = reply.Address;
        header = reply.Header;
        body = reply.Body;
        return any;
    }

    public void Disconnect(string address)
    {
    }
}
