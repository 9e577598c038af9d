namespace Chorus.Common.Hosting;

/// <summary>Checks of flags that several programs share. A failure is a usage error.</summary>
internal static class FlagChecks
{
    public static void Require(bool condition, string message, string cure = "")
    {
        if (!condition)
            throw ChorusException.Usage(message, cure);
    }

    public static void RequireAdvertisable(string? host) => Require(
        host is null || (host.Length > 0
            && (HostEndpoint.TryParse($"{host}:1", out HostEndpoint advertised, out _)
                || HostEndpoint.TryParse($"[{host}]:1", out advertised, out _))
            && !advertised.IsWildcard),
        $"-advertise: '{host}' is not a host name that other machines can use",
        "Write a name or an address, without a port");
}
