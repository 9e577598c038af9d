using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Chorus.Web;

/// <summary>
/// <c>If-Match</c> and <c>If-None-Match</c> of a request for a topic or a consumer. These have no entity tags, so only
/// a star can match (RFC 9110, 13.1).
/// </summary>
/// <param name="MustExist"><c>If-Match: *</c>.</param>
/// <param name="MustBeMissing"><c>If-None-Match: *</c>.</param>
internal readonly record struct TopicConditions(bool MustExist, bool MustBeMissing)
{
    /// <summary>Whether there is any.</summary>
    public bool Any => MustExist || MustBeMissing;

    /// <exception cref="ProblemException">They cannot hold.</exception>
    public static TopicConditions Of(HttpContext context)
    {
        IHeaderDictionary headers = context.Request.Headers;
        return headers.IfMatch.Count == 0 || IsStar(headers.IfMatch)
            ? new(headers.IfMatch.Count > 0, IsStar(headers.IfNoneMatch))
            : throw Failed(
                "topics have no entity tags, so If-Match cannot hold",
                "Use If-Match: *; ?offset in a publish; or from in a commit");
    }

    /// <summary>Judges a write.</summary>
    /// <exception cref="ProblemException">A condition does not hold.</exception>
    public void Check(bool exists)
    {
        if (exists ? MustBeMissing : MustExist)
            throw Failed(exists ? "it exists, and the request has If-None-Match: *" : "it does not exist", "");
    }

    /// <summary>Judges a read, and sets the status 304 if that is the response.</summary>
    /// <exception cref="ProblemException">A condition does not hold.</exception>
    public bool IsNotModified(HttpContext context, bool exists = true)
    {
        if (exists && MustBeMissing)
            context.Response.StatusCode = StatusCodes.Status304NotModified;
        else
            Check(exists);
        return exists && MustBeMissing;
    }

    private static bool IsStar(StringValues header) =>
        header.ToString().Split(',', StringSplitOptions.TrimEntries).Contains("*");

    private static ProblemException Failed(string detail, string cure) =>
        new(new Problem(StatusCodes.Status412PreconditionFailed, "condition_failed", "Condition failed", detail, cure));
}
