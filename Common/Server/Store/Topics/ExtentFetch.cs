using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>How the fetch of an extent has ended.</summary>
internal enum FetchOutcome
{
    /// <summary>The file was complete already.</summary>
    Verified,

    /// <summary>The file is complete now.</summary>
    Fetched,

    /// <summary>A committed command has removed the extent.</summary>
    Trimmed,

    /// <summary>No source has sent it.</summary>
    Failed,

    /// <summary>The disk is full.</summary>
    NoRoom,
}

/// <summary>
/// Repairs the file of one extent without blocking the loop: it carries the requests of an <see cref="ExtentCopy"/>,
/// and has the thread of the files take the responses.
/// </summary>
internal sealed class ExtentFetch(
    TopicPort port, MessageStore store, TopicDisk disk, TopicTransferClient? client, IClock clock)
{
    private const int PatienceMax = 16;

    // Their requests are prepared on the loop. Each such group costs one round trip.
    private const int ExpectedExtentsMax = 256;

    private readonly HashSet<string> _silent = [];
    private readonly HashSet<ExtentKey> _expected = [];
    private ExtentInfo _extent = new();
    private Action<FetchOutcome>? _done;
    private ExtentCopy _copy = null!;
    private string _source = "";
    private long? _askedAtMicros;
    private int _patience = 1;
    private bool _hasTimedOut;

    /// <summary>Whether an extent is being fetched.</summary>
    public bool IsActive => _done is not null;

    /// <summary>After a failure: how much of the file is valid; null if it has batches of another history.</summary>
    public int? ValidBytes => _copy.WasForeign ? null : _copy.Prefix.Bytes;

    /// <summary>Asks the sources again that have timed out. Until then, no other extent waits for them.</summary>
    public void RetrySilentSources() => _silent.Clear();

    /// <summary>Begins.</summary>
    /// <param name="extent">What the file must hold.</param>
    /// <param name="following">The extents that are likely to be fetched after it, in their order.</param>
    /// <param name="sources">Transfer addresses. The one that has sent the last extent is asked first.</param>
    /// <param name="done">Called once.</param>
    public void Begin(
        ExtentInfo extent, IEnumerable<ExtentInfo> following, IEnumerable<string> sources, Action<FetchOutcome> done)
    {
        if (!_expected.Contains(ExtentKey.Of(extent)))
            Expect([extent, .. following.Take(ExpectedExtentsMax)]);
        _expected.Remove(ExtentKey.Of(extent));
        string[] order = client is null ? [] : [.. sources.Distinct().OrderBy(source => source != _source)];
        (_extent, _done, _source, _hasTimedOut) = (extent, done, "", false);
        _copy = new ExtentCopy(store.Writer, ExtentPrefix.Of(extent), order) { ReadsBack = true };
        store.AfterWrite(() => disk.Run(Verify, Continue));
    }

    /// <summary>Takes a response, or gives up on a source.</summary>
    public void Work()
    {
        if (_askedAtMicros is not { } askedAt)
        {
            // Responses that were asked for ahead would keep waking the loop.
            client?.TryReceive(out _, out _);
            return;
        }
        if (client!.TryReceive(out ReadOnlySpan<byte> body, out bool isRefused))
        {
            _askedAtMicros = null;
            ExtentPiece? piece = isRefused ? null : ExtentPiece.Parser.ParseOrNull(body);
            if (piece is { Trimmed: true })
                End(FetchOutcome.Trimmed);
            else if (piece is { Data.IsEmpty: false })
                disk.Run(() => _copy.Take(piece), Continue);
            else
                AskNext();
        }
        else if (client.HasTimedOut(clock.MonotonicMicros - askedAt, _patience * port.FetchTimeoutMicros))
        {
            (_askedAtMicros, _hasTimedOut) = (null, true);
            _silent.Add(_source);
            client.Close();
            AskNext();
        }
    }

    /// <summary>Drops what it has fetched ahead, which would be out of date for a later attempt.</summary>
    public void ForgetExpected() => Expect([]);

    private void Expect(ExtentInfo[] extents)
    {
        _expected.Clear();
        _expected.UnionWith(extents.Select(ExtentKey.Of));
        client?.Expect(extents.SelectMany(
            extent => ExtentCopy.RequestsFor(ExtentKey.Of(extent), store.HeldOf(ExtentKey.Of(extent)), extent.Bytes)));
    }

    // On the thread of the files.
    private void Verify()
    {
        store.Writer.Adopt(ExtentKey.Of(_extent));
        store.Writer.Places.PreferFile(ExtentPrefix.Of(_extent));
        _copy.Verify();
    }

    private void Continue(bool hasRoom)
    {
        if (!hasRoom)
            End(FetchOutcome.NoRoom);
        else if (_copy.IsWhole)
            End(_copy.WrittenBytes > 0 ? FetchOutcome.Fetched : FetchOutcome.Verified);
        else if (_copy.Source is not { } source)
            End(FetchOutcome.Failed);
        else if (_silent.Contains(source))
            AskNext();
        else
            Ask(source);
    }

    private void AskNext()
    {
        _copy.Skip();
        Continue(hasRoom: true);
    }

    private void Ask(string source)
    {
        (_source, _askedAtMicros) = (source, clock.MonotonicMicros);
        client!.CloseOtherThan(source);
        client.Send(source, _copy.NextRequest());
    }

    private void End(FetchOutcome outcome)
    {
        if (outcome == FetchOutcome.Failed && _hasTimedOut)
            _patience = Math.Min(2 * _patience, PatienceMax);
        if (outcome == FetchOutcome.Fetched && !_hasTimedOut && _patience > 1)
            _patience--;
        Action<FetchOutcome> done = _done!;
        _done = null;
        done(outcome);
    }
}
