using Chorus.Web;
using Microsoft.AspNetCore.Http;

namespace Chorus.Tests.Subscriptions;

public sealed class StreamLimitTests
{
    [Fact]
    public async Task Tickets_leave_room_for_other_readers_and_all_readers_for_workers()
    {
        var limit = new StreamLimit(40);
        for (int round = 0; round < 2; round++)
        {
            var end = new TaskCompletionSource();
            List<Task> open = [];
            (StreamKind, int)[] rooms = [(StreamKind.Ticket, 30), (StreamKind.Reader, 10), (StreamKind.Worker, 2)];
            foreach ((StreamKind kind, int room) in rooms)
            {
                var context = new DefaultHttpContext();
                open.AddRange(Enumerable.Range(0, room).Select(_ => limit.RunAsync(context, kind, () => end.Task)));
                ProblemException refusal = await Assert.ThrowsAsync<ProblemException>(
                    () => limit.RunAsync(context, kind, () => Task.CompletedTask));
                Assert.Equal((503, "close"), (refusal.Problem.Status, $"{context.Response.Headers.Connection}"));
            }
            end.SetResult();
            await Task.WhenAll(open);
        }
    }
}
