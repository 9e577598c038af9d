using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>Boolean parameters of a URL.</summary>
internal static class Switches
{
    /// <summary>Whether it is given, and is neither <c>false</c> nor <c>0</c>.</summary>
    public static bool IsOn(this HttpRequest request, string name) =>
        request.Query[name].FirstOrDefault() is { } text
        && text != "0" && !text.Equals("false", StringComparison.OrdinalIgnoreCase);
}
