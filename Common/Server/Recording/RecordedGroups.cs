using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Adds the groups of a sharded store to a logger's clusters when they join, and removes them when they have left and
/// their last change is recorded. Used by the loop's thread.
/// </summary>
/// <param name="clusters">The clusters of the process; the first belongs to the store.</param>
/// <param name="make">Makes another.</param>
/// <param name="open">Opens it; no service if that has failed.</param>
/// <param name="view">Shows them to other threads.</param>
/// <param name="keys">The CURVE keys; null: none.</param>
/// <param name="loggers">Where lines go.</param>
/// <param name="stop">Ends joining.</param>
internal sealed class RecordedGroups(
    List<RecordedCluster> clusters, Func<LoggerCluster, RecordedCluster> make,
    Func<RecordedCluster, List<TransferService>> open, LoggerView? view, Keyring? keys, ILoggerFactory loggers,
    CancellationToken stop) : IDisposable
{
    private const long AskMicros = 500_000;
    private const long PollMicros = 50_000;

    private readonly RecordedCluster _first = clusters[0];
    private readonly GroupSurvey _survey = new(keys);
    private readonly ILogger _logger = loggers.CreateLogger("logger");
    private readonly Dictionary<Guid, OpenGroup> _open = [];
    private List<KnownGroup>? _found;
    private Task<GroupSurvey.Findings>? _asking;
    private ShardLayout? _layout;
    private long _dueMicros;
    private string _trouble = "";

    /// <summary>
    /// Whether it asks for the map from the start. Otherwise it waits until the feed names another group, so that a
    /// cluster without shards gets no questions.
    /// </summary>
    public bool ExpectsShards { get; init; }

    /// <summary>Does what is due, and returns when it wants to be called again.</summary>
    /// <exception cref="ChorusException">The file of the groups is malformed.</exception>
    public long Work(long nowMicros)
    {
        if (nowMicros < _dueMicros)
            return _dueMicros;
        if (_found is null && !IsSharded())
            return _dueMicros = nowMicros + AskMicros;
        if (_found is null)
            Resume();
        if (_asking is { IsCompleted: true } asked)
        {
            _asking = null;
            Take(asked.Result);
            _first.AwaitsGroups = false;
            return _dueMicros = nowMicros + AskMicros;
        }
        if (_asking is null
            && _first.Members.Select(member => member.ClientAddress).Where(address => address.Length > 0).Distinct()
                .ToArray() is [_, ..] servers)
        {
            Guid clusterId = _first.ClusterId;
            HashSet<Guid> recorded = [clusterId, .. _open.Keys];
            _asking = Task.Run(() => _survey.AskAsync(servers, clusterId, recorded));
        }
        return _dueMicros = nowMicros + PollMicros;
    }

    /// <summary>Ends what it has started besides the clusters, which the caller disposes afterwards.</summary>
    public void Dispose()
    {
        foreach (OpenGroup group in _open.Values)
            group.Dispose();
        _asking?.Wait();
        _survey.Dispose();
    }

    private static HostEndpoint Shifted(HostEndpoint endpoint, int by) => endpoint with { Port = endpoint.Port + by };

    private bool IsSharded() => ExpectsShards || _first.HasHeardOfShards || GroupsFile.Exists(_first.Options.Folder);

    private void Resume()
    {
        _first.Groups = () => _layout?.Groups;
        _first.AwaitsGroups = true;
        _found = GroupsFile.Load(_first.Options.Folder);
        // One that has no log yet needs a join address, which the next survey finds.
        foreach (KnownGroup group in _found.Where(group => !group.IsClosed && HasLog(group)))
            Open(group, join: null);
    }

    private bool HasLog(KnownGroup group)
    {
        try
        {
            using NodeDirectory directory = NodeDirectory.Open(FolderOf(group), IdOf(group), isObserver: true);
            return !directory.IsLogEmpty;
        }
        catch (Exception error) when (RecordedCluster.IsOfThisCluster(error))
        {
            // Opening the cluster reports it.
            return true;
        }
    }

    private void Take(GroupSurvey.Findings findings)
    {
        string trouble = findings.Trouble;
        try
        {
            if (findings.Layout is { } layout && _layout?.IsNewerThan(layout) != true)
            {
                _layout = layout;
                foreach ((ShardGroup group, HostEndpoint join) in findings.Joins)
                    Add(group, join);
                NameGroups(layout);
                CloseEnded(layout);
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            trouble = $"the list of groups cannot be written: {error.Message}";
        }
        if (trouble.Length > 0 && trouble != _trouble)
            _logger.GroupsUnknown(trouble);
        _trouble = trouble;
    }

    private void Add(ShardGroup group, HostEndpoint join)
    {
        Guid clusterId = GroupSurvey.IdOf(group);
        KnownGroup found = _found!.Find(known => known.ClusterId == clusterId)
            ?? new KnownGroup(GroupFolders.NumberFor(_first.Options.Folder, clusterId, _found), clusterId, "", false);
        Store(found = found with { Name = group.Name, IsClosed = false });
        _logger.GroupFound(group.Name, IdOf(found));
        Open(found, join);
    }

    private void NameGroups(ShardLayout layout)
    {
        foreach (RecordedCluster cluster in clusters)
        {
            if (layout.Find(ByteString.CopyFrom(cluster.ClusterId.ToByteArray())) is { } group)
                cluster.UseGroup(group.Name);
        }
    }

    private void CloseEnded(ShardLayout layout)
    {
        foreach (KnownGroup found in _found!.Where(found => _open.ContainsKey(found.ClusterId)).ToArray())
        {
            OpenGroup running = _open[found.ClusterId];
            ShardGroup? group = layout.Find(ByteString.CopyFrom(found.ClusterId.ToByteArray()));
            // A replica that has just restarted may have an older map than this logger had before its own restart.
            bool isReplaced = group is null && layout.Find(found.Name) is { } successor
                && _open.ContainsKey(GroupSurvey.IdOf(successor));
            if (!isReplaced && !(group is { Gone: true } && running.Cluster.DurableIndex >= group.ReleaseIndex))
                continue;
            Store(found with { IsClosed = true });
            _open.Remove(found.ClusterId);
            clusters.Remove(running.Cluster);
            view?.Show([.. clusters]);
            view?.Remove(IdOf(found));
            running.Dispose();
            running.Cluster.Dispose();
            _logger.GroupEnded(IdOf(found), isReplaced ? "was replaced" : "has left", FolderOf(found));
        }
    }

    private void Store(KnownGroup group)
    {
        List<KnownGroup> all =
            [.. _found!.Where(known => known.Number != group.Number).Append(group).OrderBy(known => known.Number)];
        GroupsFile.Store(_first.Options.Folder, all);
        _found = all;
    }

    private void Open(KnownGroup group, HostEndpoint? join)
    {
        LoggerCluster first = _first.Options;
        RecordedCluster cluster = make(first with
        {
            Id = IdOf(group),
            Folder = FolderOf(group),
            JoinEndpoint = join,
            IsShard = true,
            PeerEndpoint = Shifted(first.PeerEndpoint, group.Number - 1),
            TransferEndpoint = Shifted(first.TransferEndpoint, group.Number - 1),
            FeedEndpoint = Shifted(first.FeedEndpoint, group.Number - 1),
        });
        cluster.Groups = _first.Groups;
        clusters.Add(cluster);
        view?.Show([.. clusters]);
        var transfer = new TransferThread(open(cluster), new SystemClock(), loggers.CreateLogger("transfer"));
        var running = new OpenGroup(cluster, transfer, CancellationTokenSource.CreateLinkedTokenSource(stop));
        _open.Add(group.ClusterId, running);
        if (cluster.Failure is null)
            cluster.Enter(running.Stop.Token);
    }

    private string IdOf(KnownGroup group) => $"{_first.Options.Id}-{group.Number}";

    private string FolderOf(KnownGroup group) => GroupFolders.PathOf(_first.Options.Folder, group.Number);

    private sealed record OpenGroup(RecordedCluster Cluster, TransferThread Transfer, CancellationTokenSource Stop)
        : IDisposable
    {
        public void Dispose()
        {
            Stop.Cancel();
            Cluster.EndOpening();
            Transfer.Dispose();
            Stop.Dispose();
        }
    }
}
