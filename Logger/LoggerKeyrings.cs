using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;

namespace Chorus.Logger;

/// <summary>The keys and tokens of each recording.</summary>
/// <remarks>
/// With a list, no keyring becomes that of the process. Code that forgets to ask here then fails, because the list
/// names no folder, and cannot open one cluster with the keys of another.
/// </remarks>
internal sealed partial class LoggerKeyrings : IDisposable
{
    private readonly List<string> _ids;

    /// <summary>Reads all keyrings.</summary>
    /// <exception cref="KeyringException">One cannot be read.</exception>
    public LoggerKeyrings(LoggerOptions options, ILoggerFactory loggers)
    {
        _ids = [.. options.Host.Clusters.Select(cluster => cluster.Id)];
        foreach ((int index, LoggerCluster cluster) in options.Host.Clusters.Index())
        {
            string? keyring = options.Keyrings.ElementAtOrDefault(options.Keyrings.Count == 1 ? 0 : index)?.Folder;
            KeyringMarker.Check(cluster.Folder, keyring, options.Host.Tokens);
        }
        CheckOrder(options);
        Keyring[] keyrings = [.. options.Keyrings.Select(choice => Keyring.Open(choice.Folder, choice.KeyName))];
        CheckRecordings(options.Host.Clusters, keyrings);
        foreach (string folder in MergedFolders(options))
            LogMerged(loggers.CreateLogger("keys"), folder);
        All =
        [
            .. keyrings.DefaultIfEmpty().Select(keys =>
                new ServerAccess(keys, TrustedTokens.Open(keys, options.RequiresTokens, options.Insecure, loggers))),
        ];
    }

    /// <summary>One for all recordings, or one for each.</summary>
    public IReadOnlyList<ServerAccess> All { get; }

    /// <summary>The keyrings that several recordings share, although their clusters have different keys.</summary>
    public static IEnumerable<string> MergedFolders(LoggerOptions options)
    {
        bool isOneForAll = options.Keyrings.Count < options.Host.Clusters.Count;
        return options.Keyrings.CountBy(choice => Path.TrimEndingDirectorySeparator(Path.GetFullPath(choice.Folder)))
            .Where(uses => isOneForAll || uses.Value > 1).Select(uses => uses.Key).Where(HasOtherServerKey);
    }

    /// <summary>The keys and tokens for a name in <c>-id</c>.</summary>
    public ServerAccess Of(string id) => All[All.Count == 1 ? 0 : _ids.IndexOf(id)];

    public void Dispose()
    {
        foreach (ServerAccess access in All)
            access.Tokens?.Dispose();
    }

    // The usual advice for a missing key is to create it. That would mislead if the list is only in the wrong order.
    private static void CheckOrder(LoggerOptions options)
    {
        foreach (var choice in options.Keyrings)
        {
            bool HasKey(string folder) => File.Exists(Path.Combine(folder, choice.KeyName + KeyFile.SecretEnd));

            string? holder = options.Keyrings.Select(other => other.Folder).FirstOrDefault(HasKey);
            if (holder is null || HasKey(choice.Folder))
                continue;
            throw new KeyringException(
                $"there is no CURVE key for '{choice.KeyName}' in {choice.Folder}, but there is one in {holder}",
                "List -keyring in the order of -id, because each keyring opens its recording to its callers. If the "
                    + $"order is right, create the key (Client access new {choice.KeyName} -role observer "
                    + $"-keyring {ShellWord.Of(choice.Folder)})");
        }
    }

    // A Logger serves its history before it reaches its cluster, so the cluster's refusal would come too late. Keys
    // that fit no recording are accepted, because they may have been rotated while the Logger was down.
    private static void CheckRecordings(IReadOnlyList<LoggerCluster> clusters, Keyring[] keyrings)
    {
        foreach ((LoggerCluster cluster, Keyring given) in clusters.Zip(keyrings))
        {
            Keyring[] fitting = [.. keyrings.Where(keys => RecordedServerKeys.Fits(cluster.Folder, keys))];
            if (fitting.Length == 0 || fitting.Contains(given))
                continue;
            throw new KeyringException(
                $"{cluster.Id} was recorded with the keyring {fitting[0].Folder}, and {given.Folder} would open it to "
                    + "the callers of another cluster",
                "List -keyring in the order of -id. If the order is right and the cluster has a new server key, delete "
                    + Path.Combine(cluster.Folder, RecordedServerKeys.Name));
        }
    }

    // server.old.key is there during every rotation.
    private static bool HasOtherServerKey(string folder) => Directory.EnumerateFiles(folder, "server*.key")
        .Any(file => Path.GetFileName(file) is not ("server.key" or "server.old.key"));

    [LoggerMessage(4244, LogLevel.Warning,
        "{Folder} has the server keys of several clusters, and every reader that it trusts can read all of them from "
            + "this Logger. Give each cluster its own keyring, as in -keyring shop,payroll")]
    private static partial void LogMerged(ILogger logger, string folder);
}
