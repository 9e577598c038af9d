using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Sends the commits of a worker. Each is a record of its own, but those that leave together share one TAKE, which goes
/// with the last of them. Needs the worker's lock.
/// </summary>
internal sealed class JobCommitQueue(JobWorker worker)
{
    private readonly List<JobCommit> _waiting = [];

    /// <summary>Sends a commit as soon as the host's thread gets to it.</summary>
    public void Add(JobCommit commit)
    {
        _waiting.Add(commit);
        if (_waiting.Count == 1)
            worker.Requests.After(delayMs: 0, Flush);
    }

    /// <summary>Sends all that wait.</summary>
    public void Flush()
    {
        if (_waiting.Count == 0)
            return;
        JobCommit[] commits = [.. _waiting];
        _waiting.Clear();
        TopicStep? take = commits[^1].HasRoomForTake ? worker.BeginTake(freedPlaces: commits.Length) : null;
        long sentMs = worker.Requests.NowMs;
        int unanswered = commits.Length;
        TopicReply? replyWithJobs = null;

        // Replies may come in any order, and only all of them tell how many places have become free.
        Action<TopicReply?> answered = _ =>
        {
            if (--unanswered == 0)
                worker.EndTake(take, sentMs, replyWithJobs);
        };
        for (int i = 0; i < commits.Length - 1; i++)
            commits[i].Send(take: null, answered);
        commits[^1].Send(take, reply =>
        {
            replyWithJobs = reply;
            answered(reply);
        });
    }
}
