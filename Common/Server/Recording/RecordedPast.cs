using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>Answers PAST queries about one recording, one at a time, on the thread pool. Thread-safe.</summary>
internal sealed class RecordedPast(
    IStorage storage, LogView view, FollowingView following, LeaderQuestions leader, Func<string> stateBase)
{
    // Further queries are refused as overloaded, and their clients send them again.
    private const int QueriesMax = 256;

    // If the client ports are out of reach, a question waits so long for the recording to pass the present.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private readonly PastLog _log = new(storage, view, stateBase);
    private readonly Lock _lock = new();
    private Task _last = Task.CompletedTask;
    private int _waiting;

    // How long ago the Logger was known to have all committed records; null if it is not live.
    private TimeSpan? Age =>
        following.Newest is { State: "live", HearsOnlyFollowers: false, ContactAgeMicros: { } ageMicros } report
        && view.Extent?.Limit.Index >= report.Commit
            ? TimeSpan.FromMicroseconds(ageMicros + FollowingView.IntervalMicros)
            : null;

    /// <summary>An <see cref="EndQuestion"/>.</summary>
    public async ValueTask<ClientResult> AskEndAsync(long closesMicros, CancellationToken cancellation)
    {
        if (following.Newest is { State: "searching" or "removed" or "given up" })
            return new ClientResult(Code.NotLeader, default, 0, "this Logger is cut off from its cluster", "");
        long start = Stopwatch.GetTimestamp();
        ClientResult result = await leader.AskEndAsync(closesMicros, cancellation).ConfigureAwait(false);
        if (result.IsOk || closesMicros != 0)
            return result;
        for (long failure = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(failure) < Patience;)
        {
            // The age comes first: it holds only for an extent that is read after it.
            if (Age <= Stopwatch.GetElapsedTime(start))
                return new ClientResult(Code.Ok, default, view.Extent!.Limit.Index.Value, "", "");
            await Task.Delay(Pause, cancellation).ConfigureAwait(false);
        }
        return result;
    }

    /// <summary>Answers a command that its caller may send. The task does not fail.</summary>
    public Task<Response> AnswerAsync(byte[] command)
    {
        lock (_lock)
        {
            if (_waiting >= QueriesMax)
            {
                return Task.FromResult(
                    new Response { Code = Code.Overloaded, Message = "too many questions about the past are waiting" });
            }
            _waiting++;
            Task<Response> answer = _last.ContinueWith(_ => Answer(command), TaskScheduler.Default);
            _last = answer;
            return answer;
        }
    }

    private Response Answer(byte[] command)
    {
        try
        {
            // Its last records are writes that the cluster has lost, and whose indexes it has used again. The state
            // forgets that at a restart, or when the replicas fall silent.
            return following.Newest is { State: "diverged" or "ahead of sources" }
                || storage.Exists(ArchiveDivergence.FileName)
                ? new Response { Payload = new PastPage { State = PastPage.Types.State.OtherLog }.ToByteString() }
                : _log.Answer(command);
        }
        catch (Exception error)
        {
            return new Response { Code = Code.Internal, Message = error.Message };
        }
        finally
        {
            lock (_lock)
                _waiting--;
        }
    }
}
