using Chorus.Common.Storage;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>
/// Limits the memory of the bodies that slow clients send or wait for. Small ones always pass. Thread-safe.
/// </summary>
/// <param name="budget">Shared with other buffers.</param>
internal sealed class BodyBudget(MemoryBudget budget)
{
    /// <summary>How many copies of a received value exist on its way to the leader.</summary>
    public const int Copies = 4;

    /// <summary>A body up to this size is not counted.</summary>
    public const int SmallBytes = 16 << 10;

    /// <summary>Whether readers that can choose should take small pieces.</summary>
    public bool IsHalfUsed => budget.UsedBytes >= budget.BytesMax / 2;

    /// <summary>As <see cref="Hold"/>, for a request body with its copies.</summary>
    public void HoldReceived(HttpContext context, long bytes) => Hold(context, bytes > SmallBytes ? Copies * bytes : 0);

    /// <summary>Says how much a request holds from now on; 0 at its end.</summary>
    /// <exception cref="ProblemException">All together hold too much.</exception>
    public void Hold(HttpContext context, long bytes)
    {
        long before = context.Features.Get<Held>()?.Bytes ?? 0;
        long now = bytes > SmallBytes ? bytes : 0;
        if (now == before)
            return;
        if (now < before)
            budget.Release(before - now);
        else if (!budget.TryTake(now - before))
        {
            throw new ProblemException(new Problem(
                StatusCodes.Status503ServiceUnavailable, "overloaded", "Too many large bodies",
                $"the {budget.BytesMax} bytes that this server has for buffers are in use",
                "Try again, or use another replica"));
        }
        context.Features.Set(new Held(now));
    }

    private sealed record Held(long Bytes);
}
