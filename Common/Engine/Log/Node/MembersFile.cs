using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// The file <c>members</c>: the newest configuration that a node has seen, so that it finds its cluster again when its
/// log no longer holds one. crc32c u32, then a configuration as in the log.
/// </summary>
/// <remarks>
/// A replica keeps it up to date by <see cref="Update(RaftNode, long)"/>, called by the loop; the disk's thread writes.
/// </remarks>
internal sealed class MembersFile(IStorage storage, IDiskExecutor executor) : IDiskJob
{
    private const string Name = "members";
    private const string TempName = "members.tmp";
    private const int BytesMax = 256 << 10;
    private const long RetryMicros = 10_000_000;

    private Configuration _configuration = Configuration.Empty;
    private ulong _index;
    private ulong _writtenIndex;
    private long _nowMicros;
    private long _notBeforeMicros;
    private volatile bool _isBusy;

    /// <summary>Reads the file; without one, or with a damaged one, nobody is known.</summary>
    public static IReadOnlyList<Member> Load(IStorage storage) =>
        storage.Exists(Name) && SmallFiles.TryCheck(storage.ReadAll(Name, BytesMax), out ReadOnlySpan<byte> content)
        && !content.IsEmpty && ConfigurationCodec.TryDecode(content, out Configuration? configuration, out _)
            ? configuration.Members
            : [];

    /// <summary>Replaces the file; durable when the call returns.</summary>
    public static void Store(IStorage storage, Configuration configuration) =>
        storage.Replace(Name, TempName, SmallFiles.WithChecksum(ConfigurationCodec.Encode(configuration)));

    /// <summary>Writes the configuration of a node beside the loop, if it is committed and not yet written.</summary>
    /// <param name="node">The node.</param>
    /// <param name="nowMicros">Monotonic clock.</param>
    public void Update(RaftNode node, long nowMicros)
    {
        if (node.ConfigurationIndex <= node.Commit)
            Update(node.ConfigurationIndex.Value, node.Configuration, nowMicros);
    }

    /// <summary>Writes a committed configuration beside the loop, if it is not in the file yet.</summary>
    /// <param name="index">Where it stands in the log.</param>
    /// <param name="configuration">The value.</param>
    /// <param name="nowMicros">Monotonic clock.</param>
    public void Update(ulong index, Configuration configuration, long nowMicros)
    {
        if (_isBusy || index == _writtenIndex || configuration.Members.Count == 0 || nowMicros < _notBeforeMicros)
            return;

        _index = index;
        _configuration = configuration;
        _nowMicros = nowMicros;
        _isBusy = true;
        executor.Post(this);
    }

    /// <inheritdoc/>
    public void Write() => Store(storage, _configuration);

    /// <inheritdoc/>
    public void Sync()
    {
        _writtenIndex = _index;
        _isBusy = false;
    }

    /// <summary>The file is a hint and made anew each time: whatever was wrong, it is tried again later.</summary>
    public void Fail(Exception error)
    {
        _notBeforeMicros = _nowMicros + RetryMicros;
        _isBusy = false;
    }
}
