namespace Chorus.Bucket;

/// <summary>
/// The newest state that can be restored with its base and all its messages: the one figure that a Logger reports. The
/// keeper's thread changes it; the properties are for any thread.
/// </summary>
/// <remarks>
/// The messages after a base are in the log, from which a restore rebuilds them. So the figure is the end of the log
/// that follows a complete base without a hole, provided that the bucket has the messages before that base.
/// </remarks>
internal sealed class RestoreClaim(LogUploader log)
{
    private volatile RestorePoint? _verified;
    private volatile RestorePoint? _withdrawn;
    private volatile bool _lacksHistory;

    /// <summary>The state; null if there is none, or it is not known.</summary>
    public RestorePoint? Point => _lacksHistory || log.HasOtherHistory ? null : Reached;

    /// <summary>Whether what is uploaded now cannot be restored before there is a new base.</summary>
    public bool NeedsBase => _verified is not { } verified || log.Run?.After > verified.Index;

    /// <summary>Whether the bucket has lost a state that was reported, and does not have it again yet.</summary>
    public bool IsWithdrawn => _withdrawn?.Index > (Point?.Index ?? 0);

    /// <summary>Whether messages from before the newest base await their upload.</summary>
    public bool LacksHistory
    {
        get => _lacksHistory;
        set => _lacksHistory = value;
    }

    private RestorePoint? Reached
    {
        get
        {
            RestorePoint? verified = _verified;
            if (log.Run is not { } run)
                return verified;
            bool continues = run.After <= verified?.Index && run.Last.Index > verified.Index;
            return continues ? run.Last : verified;
        }
    }

    /// <summary>Keeps what the log has reached, which stays restorable if a gap follows.</summary>
    public void Advance() => _verified = Reached;

    /// <summary>A base is complete.</summary>
    public void Add(BaseObject one)
    {
        if (!(Reached?.Index >= one.Index))
            _verified = one.Point;
    }

    /// <summary>Lists the log, and replaces the figure by what the bucket has. Holes are uploaded again.</summary>
    /// <param name="folder">The cluster's folder.</param>
    /// <param name="newest">Its newest complete base; null if it has none.</param>
    /// <param name="after">The index after which it must have all records.</param>
    public void Audit(IBucket folder, BaseObject? newest, ulong after)
    {
        RestorePoint? claimed = Point;
        UploadedRun? run = log.Run;
        // The first complete base may be older than what the Logger keeps of its log by then. The claim would run from
        // that base over objects that no audit has looked for.
        if (newest is null && run is not null)
            after = Math.Min(after, run.After);
        List<LogObject> listed =
            FolderListing.ListLog(folder, Math.Min(after, newest?.Index ?? after), joinsBefore: ulong.MaxValue);
        RestorePoint? verified = newest is { } one ? FolderListing.Reach(listed, one.Point) : null;
        // Without a run, the uploader is listing, and may have begun before a loss.
        if (run is null || HasHole(listed, run, after) || HasHole(listed, run, newest?.Index ?? after))
            log.ListAgain();
        _verified = verified;
        if (!IsWithdrawn)
            _withdrawn = claimed;
    }

    private static bool HasHole(List<LogObject> listed, UploadedRun run, ulong after) =>
        Lacks(listed, Math.Max(after, run.After), run.Last.Index)
        || run.Ahead.Any(records =>
            records.Last > run.Last.Index && Lacks(listed, Math.Max(after, records.First - 1), records.Last));

    private static bool Lacks(List<LogObject> listed, ulong after, ulong last) =>
        FolderListing.Reach(listed, new RestorePoint(after, 0)).Index < last;
}
