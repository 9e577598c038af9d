using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Sends the commits of a worker. Each is a record of its own, but those that leave together share one TAKE, which goes
/// with the last of them. Needs the worker's lock.
/// </summary>
internal sealed class JobCommitQueue(JobWorker worker)
{
    // The host's thread also renews leases, so it must not spend long on encoding. Above this, the caller does that.
    private const long WaitingBytesMax = 256 << 10;

    // How long taken jobs wait for the replies that free their places. Nothing renews their leases meanwhile.
    private const long PatienceMs = 10;

    private readonly List<JobCommit> _waiting = [];
    private long _waitingBytes;

    /// <summary>The jobs in hand for whose places a take is under way.</summary>
    public int PromisedPlaces { get; private set; }

    /// <summary>Sends a commit as soon as the host gets to it.</summary>
    public void Add(JobCommit commit)
    {
        _waiting.Add(commit);
        _waitingBytes += commit.Bytes;
        if (_waitingBytes > WaitingBytesMax)
            Flush();
        else if (_waiting.Count == 1)
            worker.Requests.BeforeSending(Flush);
    }

    /// <summary>Sends all that wait.</summary>
    public void Flush()
    {
        JobCommit[] commits = [.. _waiting];
        _waiting.Clear();
        _waitingBytes = 0;
        if (commits is [.., { HasRoomForTake: true }] && worker.BeginTake(freedPlaces: commits.Length) is { } take)
        {
            SendWithTake(commits, take);
            return;
        }
        foreach (JobCommit commit in commits)
            commit.Send(take: null, static _ => { });
    }

    // Replies may come in any order, and only all of them tell how many places have become free.
    private void SendWithTake(JobCommit[] commits, TopicStep take)
    {
        long sentMs = worker.Requests.NowMs;
        int awaited = commits.Length;
        TopicReply? replyWithJobs = null;
        PromisedPlaces += awaited;
        for (int i = 0; i < commits.Length - 1; i++)
            commits[i].Send(take: null, _ => StopAwaiting(1));
        commits[^1].Send(take, reply =>
        {
            replyWithJobs = reply;
            StopAwaiting(1);
            if (awaited > 0)
                worker.Requests.After(PatienceMs, () => StopAwaiting(awaited));
        });

        void StopAwaiting(int replies)
        {
            if (awaited == 0)
                return;
            awaited -= replies;
            PromisedPlaces -= replies;
            if (awaited == 0)
                worker.EndTake(take, sentMs, replyWithJobs);
        }
    }
}
