using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary>
/// Limits the memory of the bodies that slow clients send or wait for. Small ones always pass. Thread-safe.
/// </summary>
/// <param name="bytesMax">For all requests together.</param>
internal sealed class BodyBudget(long bytesMax = 256 << 20)
{
    private const int SmallBytes = 16 << 10;

    private long _bytes;

    /// <summary>Says how much a request holds from now on; 0 at its end.</summary>
    /// <exception cref="ProblemException">All together hold too much.</exception>
    public void Hold(HttpContext context, long bytes)
    {
        long before = context.Features.Get<Held>()?.Bytes ?? 0;
        long now = bytes > SmallBytes ? bytes : 0;
        if (now == before)
            return;
        context.Features.Set(new Held(now));
        if (Interlocked.Add(ref _bytes, now - before) > bytesMax && now > before)
        {
            throw new ProblemException(new Problem(
                StatusCodes.Status503ServiceUnavailable, "overloaded", "Too many large bodies",
                $"requests and answers of more than {bytesMax} bytes are under way here",
                "Try again, or ask another replica"));
        }
    }

    private sealed record Held(long Bytes);
}
