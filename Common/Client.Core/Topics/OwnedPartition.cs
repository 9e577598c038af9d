using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Common.Client;

/// <summary>
/// A partition while a member owns it and knows its stored offset. After any doubt about either, it is given up, and
/// the member continues from what the cluster says.
/// </summary>
/// <param name="topic">Sends the commits.</param>
/// <param name="commit">The step of a commit; its <see cref="TopicStep.From"/> is the stored offset.</param>
/// <param name="givenUp">Called when it is given up.</param>
#pragma warning disable CA1001 // the semaphore never makes a wait handle
internal sealed class OwnedPartition(TopicClient topic, TopicStep commit, Action givenUp)
{
    private readonly SemaphoreSlim _turn = new(1);
    private volatile bool _isLost;

    // The last gap that was skipped. It is committed with the message before it, never earlier.
    private (ulong From, ulong Until) _gap;

    /// <summary>The generation in which it is owned.</summary>
    public ulong Generation => commit.Generation;

    /// <summary>Whether its messages are no longer to be delivered or committed.</summary>
    public bool IsLost
    {
        get => _isLost;
        set => _isLost = value;
    }

    /// <summary>Stores an offset, together with a transaction.</summary>
    public async ValueTask<CommitOutcome> CommitAsync(
        ulong offset, KeyValueTransaction? effects, CancellationToken cancellation)
    {
        (KeyEdit[] edits, TopicStep[] publishes) = effects?.ToCommands(topic.Serializer) ?? ([], []);
        await _turn.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            if (IsLost)
                return CommitOutcome.Fenced;
            if (offset == _gap.From && offset > commit.From)
                offset = _gap.Until;
            if (offset > commit.From)
                return await SendAsync(offset, edits, publishes, cancellation).ConfigureAwait(false);
            return edits.Length + publishes.Length == 0 ? CommitOutcome.Committed : throw new InvalidOperationException(
                "the message is committed already, so its effects cannot be applied with it; commit in order");
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Moves the stored offset past a gap, once all messages before the gap are committed.</summary>
    public async ValueTask SkipAsync(ulong from, ulong until, CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            _gap = (from == _gap.Until ? _gap.From : from, until);
            if (!IsLost && commit.From >= _gap.From)
                await SendAsync(until, [], [], cancellation).ConfigureAwait(false);
        }
        catch (ChorusClientException error) when (error is not TopicException)
        {
            // The partition is given up, so the member meets the gap again if the commit has not taken place.
        }
        finally
        {
            _turn.Release();
        }
    }

    private async ValueTask<CommitOutcome> SendAsync(
        ulong offset, KeyEdit[] edits, TopicStep[] publishes, CancellationToken cancellation)
    {
        bool isKept = false;
        try
        {
            TopicStep[] steps = [new TopicStep(commit) { Offset = offset }, .. publishes];
            (TopicReply? reply, _) = await topic.Requests.TryAsync(edits, steps, cancellation).ConfigureAwait(false);
            isKept = reply is null or { Failure: Failure.None } or { Failure: Failure.WrongOffset, Step: > 0 };
            if (reply is { Failure: Failure.None })
            {
                commit.From = offset;
                return CommitOutcome.Committed;
            }
            return isKept ? CommitOutcome.ConditionFailed
                : reply is { Step: 0, Failure: Failure.Fenced or Failure.WrongOffset or Failure.NoConsumer }
                    ? CommitOutcome.Fenced
                    : throw TopicException.Of(reply!);
        }
        finally
        {
            // A caller that goes on after an exception must not commit past this message.
            if (!isKept)
            {
                IsLost = true;
                givenUp();
            }
        }
    }
}
