using System.Text;
using Chorus.Doors;
using Chorus.Tests.Doors;
using static Chorus.Tests.Access.AccessRow;

namespace Chorus.Tests.Access;

/// <summary>The commands of memcached.</summary>
internal static class MemcachedRows
{
    public static AccessRow[] All =>
    [
        .. Memcached(Anyone, Scope.None, "quit"),
        .. Memcached(Trusted, Scope.None, "version", "verbosity 1", "stats", "mn"),
        .. Memcached(Readers, Scope.Key, "get own/k KEY", "gets KEY", "mg KEY v", "mg BASE64 b v", "me KEY"),
        .. Memcached(
            Writers, Scope.Key, "set KEY 0 0 1\r\n1", "add KEY 0 0 1\r\n1", "replace KEY 0 0 1\r\n1",
            "append KEY 0 0 1\r\n1", "prepend KEY 0 0 1\r\n1", "cas KEY 0 0 1 1\r\n1", "incr KEY 1", "decr KEY 1",
            "touch KEY 0", "gat 0 own/k KEY", "gats 0 KEY", "mg KEY T0", "ms KEY 1\r\n1", "ms BASE64 1 b\r\n1",
            "ma KEY", "md KEY", "delete KEY"),
        .. Memcached(Administrators, Scope.All, "flush_all", "stats reset"),
    ];

    public static IEnumerable<string> Operations =>
        MemcachedSession.Commands.Keys.Select(command => $"memcached {command}");

    private static IEnumerable<AccessRow> Memcached(string roles, Scope scope, params string[] lines) =>
        lines.Select(text => new AccessRow($"memcached {text.Split(' ')[0]}", roles, scope, attempt =>
        {
            using TextLine line = attempt.User.Memcached();
            string encoded = Convert.ToBase64String(Encoding.UTF8.GetBytes(attempt.Name));
            string response = line.Ask(text.Replace("KEY", attempt.Name).Replace("BASE64", encoded) + "\r\n");
            return Task.FromResult(
                !ZeroMqRows.IsDenial(response) && response != "ERROR" && !response.Contains("authenticat"));
        }, text));
}
