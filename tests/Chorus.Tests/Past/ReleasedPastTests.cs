using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Tests.Compatibility;

namespace Chorus.Tests.Past;

public sealed class ReleasedPastTests : IDisposable
{
    private readonly ReleasedFolders _folders = new();

    public void Dispose() => _folders.Dispose();

    [Theory]
    [InlineData("0.3-logger")]
    [InlineData("0.11-logger")]
    public async Task The_log_of_an_earlier_release_gives_the_keys_of_its_replay_and_no_writers(string name)
    {
        LogFolder folder = LogFolder.Open(_folders.PathOf(name));
        var reader = new PastReader(new FolderServers(folder));
        KvTable right = StateReplay.Run(folder.Location, null, false, default).Store.Keys.Entries;

        List<KvEntry> entries = await reader.ListAsync([], Moment.FromIndex(folder.Commit!.Value.Value), default);
        PastChanges changes = await reader.OpenAsync(new PastKeys([], IsExact: false), null, null, false, default);
        List<PastChange> history = [];
        while (changes.HasMore)
            history.AddRange(await changes.NextAsync(PastReader.WholePages, false, default));

        Assert.NotEmpty(history);
        Assert.All(history, change => Assert.True(change.Writer is null or WriterName.Expiry));
        Assert.Equal(right.Count, entries.Count);
        Assert.All(entries, one => Assert.Equal(right.ValueAt(right.Find(one.Key.Span)), one.Value.Span));
    }

    private sealed class FolderServers(LogFolder folder) : IPastServers
    {
        public ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation) => default;

        public ValueTask<PastSources> OpenAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
        {
            var view = new LogView();
            view.Show(folder.Extent);
            var log = new PastLog(folder.Storage, view, () => "");
            var source = new PastSource("the folder", (query, _) =>
            {
                Response response = log.Answer(query);
                return new(new ClientResult(response.Code, response.Payload.Memory, 0, response.Message, ""));
            });
            return new(new PastSources(Guid.Empty, folder.Extent.Limit.Index.Value, [source], TimeProvider.System)
            {
                AskEnd = (_, _) => throw new NotSupportedException(),
            });
        }
    }
}
