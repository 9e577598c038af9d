using System.Threading.Channels;
using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Common.Client;

/// <summary>
/// Stores the offset of one partition. A commit names the offset that it replaces, so it can be sent again through any
/// outage, and of two members that have handled a message only one applies its effects.
/// </summary>
/// <param name="context">The consumer.</param>
/// <param name="commit">The step of a commit; its <see cref="TopicStep.From"/> is the stored offset.</param>
/// <param name="release">Called when no further message is to be handled.</param>
#pragma warning disable CA1001 // the semaphore never makes a wait handle
internal sealed class PartitionCommits(ConsumerContext context, TopicStep commit, Action release)
{
    private readonly SemaphoreSlim _turn = new(1);

    // Only the newest offset waits, so one commit covers all that was handled during the one before.
    private readonly Channel<ulong> _deferred =
        Channel.CreateBounded<ulong>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropOldest });

    private volatile bool _isOvertaken;

    /// <summary>Whether another member has committed, or the topic is gone. Nothing can be committed then.</summary>
    public bool IsOvertaken => _isOvertaken;

    /// <summary>Stores an offset soon.</summary>
    public void Defer(ulong offset) => _deferred.Writer.TryWrite(offset);

    /// <summary>Lets <see cref="SendDeferredAsync"/> end.</summary>
    public void EndDeferring() => _deferred.Writer.Complete();

    /// <summary>Sends the offsets of <see cref="Defer"/>.</summary>
    public async Task SendDeferredAsync()
    {
        try
        {
            await foreach (ulong offset in _deferred.Reader.ReadAllAsync().ConfigureAwait(false))
                await CommitAsync(offset, [], []).ConfigureAwait(false);
        }
        finally
        {
            release();
        }
    }

    /// <summary>Stores an offset, together with effects.</summary>
    /// <exception cref="ChorusClientException">The cluster will never accept it.</exception>
    public async Task<CommitOutcome> CommitAsync(ulong offset, KeyEdit[] edits, TopicStep[] publishes)
    {
        await _turn.WaitAsync(context.Aborted).ConfigureAwait(false);
        try
        {
            while (offset > commit.From && !_isOvertaken)
            {
                TopicStep[] steps = [new TopicStep(commit) { Offset = offset }, .. publishes];
                TopicReply? reply =
                    await context.PersistAsync(() => SendAsync(edits, steps), context.Aborted).ConfigureAwait(false);
                switch (reply)
                {
                    case null or { Failure: Failure.WrongOffset, Step: > 0 }:
                        return CommitOutcome.ConditionFailed;
                    case { Failure: Failure.None }:
                    case { Failure: Failure.WrongOffset, Results: [var stored] } when stored.Offset == offset:
                        commit.From = offset;
                        break;
                    default:
                        release();
                        _isOvertaken =
                            reply.Failure != Failure.Fenced || !await TryNewGenerationAsync().ConfigureAwait(false);
                        break;
                }
            }
            return _isOvertaken ? CommitOutcome.Fenced : CommitOutcome.Committed;
        }
        finally
        {
            _turn.Release();
        }
    }

    // Throws if a publish is refused.
    private async ValueTask<TopicReply?> SendAsync(KeyEdit[] edits, TopicStep[] steps)
    {
        (TopicReply? reply, _) = await context.Requests.TryAsync(edits, steps, context.Aborted).ConfigureAwait(false);
        return reply is { Step: > 0, Failure: not Failure.WrongOffset } ? throw TopicException.Of(reply) : reply;
    }

    // The partition has a new owner, which waits for this member's last commits: see Handover.
    private async Task<bool> TryNewGenerationAsync()
    {
        ConsumerInfo? consumer =
            await context.PersistAsync(context.DescribeAsync, context.Aborted).ConfigureAwait(false);
        ulong refused = commit.Generation;
        commit.Generation = consumer?.Positions.ElementAtOrDefault((int)commit.Partition)?.Generation ?? refused;
        return commit.Generation != refused;
    }
}
