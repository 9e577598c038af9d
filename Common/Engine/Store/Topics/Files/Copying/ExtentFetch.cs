using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Runs work on message files, at once or on another thread.</summary>
/// <param name="work">Uses the disk.</param>
/// <param name="done">Is called afterwards on the caller's thread, with false if the work was not completed.</param>
internal delegate void DiskRunner(Action work, Action<bool> done);

/// <summary>The part of a file that a source will probably be asked for.</summary>
internal readonly record struct WantedFile(string Source, ExtentKey Key, int HeldBytes, int Bytes)
{
    /// <summary>What a file lacks if it is valid as far as it goes, with no source yet.</summary>
    public static WantedFile RestOf(ExtentPrefix whole, IStorage storage) =>
        new("", whole.Key, (int)Math.Min(ExtentReader.LengthOf(storage, whole.Key), whole.Bytes), whole.Bytes);
}

/// <summary>
/// Carries the requests of one <see cref="ExtentCopy"/> after the other, for replicas, Loggers and backups. It never
/// waits. Used by one thread.
/// </summary>
/// <remarks>
/// The caller names the files that it expects to fetch, and their pieces are asked for ahead, so that they share their
/// round trips. A wrong guess only costs traffic. The depth therefore begins small, doubles with each response that is
/// used, and halves when one is not.
/// </remarks>
/// <param name="client">Reaches the sources.</param>
/// <param name="disk">Writes the pieces; null: this thread does, and its errors are thrown.</param>
internal sealed class ExtentFetch(TopicTransferClient client, DiskRunner? disk = null)
{
    /// <summary>The most that is asked for ahead.</summary>
    public const int AheadBytesMax = 8 << 20;

    // Limits the search for pieces among files that lack none.
    private const int ExpectedFilesMax = 256;

    private readonly DiskRunner _disk = disk ?? RunHere;
    private Dictionary<(string Source, ExtentRead Read), TopicExchange> _ahead = [];
    private int _depth = 2;
    private ExtentCopy _copy = null!;
    private IEnumerable<WantedFile> _expected = [];
    private Action<bool>? _done;
    private TopicExchange? _awaited;

    /// <summary>Whether a file is being fetched.</summary>
    public bool IsActive => _done is not null;

    /// <summary>Whether <see cref="Work"/> could go on at once.</summary>
    public bool HasWork => _awaited is { IsOver: true };

    /// <summary>The source that was asked last, which has probably sent the last file.</summary>
    public string LastSource { get; private set; } = "";

    /// <summary>A <see cref="DiskRunner"/> without a thread.</summary>
    public static void RunHere(Action work, Action<bool> done)
    {
        work();
        done(true);
    }

    /// <summary>Begins to fetch a file.</summary>
    /// <param name="copy">Knows what is missing, and whom to ask.</param>
    /// <param name="prepare">Runs on the disk first.</param>
    /// <param name="expected">This file, and those that will probably follow. It is enumerated many times.</param>
    /// <param name="done">Called once, with false if some work on the disk was not completed.</param>
    public void Begin(ExtentCopy copy, Action prepare, IEnumerable<WantedFile> expected, Action<bool> done)
    {
        Check.That(!IsActive, "one file is fetched at a time");
        _copy = copy;
        _expected = expected.Take(ExpectedFilesMax);
        _done = done;
        _disk(prepare, Continue);
    }

    /// <summary>Lets the client work, and takes the pieces that have come.</summary>
    public void Work()
    {
        client.Work();
        while (_awaited is { IsOver: true, Response: var response })
        {
            _awaited = null;
            if (response is ExtentPiece piece)
            {
                _disk(() => _copy.Take(piece), Continue);
                continue;
            }
            _copy.NoteSilence();
            Continue(isWritten: true);
        }
    }

    /// <summary>Drops what it has asked for ahead, which would be out of date for a later attempt.</summary>
    public void ForgetExpected()
    {
        if (_ahead.Count > 0)
            AskAhead([]);
    }

    private void Continue(bool isWritten)
    {
        if (!isWritten || _copy.Source is not { } source)
        {
            Action<bool> done = _done!;
            _done = null;
            done(isWritten);
            return;
        }
        ExtentRead read = _copy.NextRead();
        // A request that has failed earlier says nothing about its source now.
        if (_ahead.Remove((source, read), out _awaited) && !_awaited.HasFailed)
            _depth = Math.Min(2 * _depth, TopicTransferClient.SentMax);
        else
            _awaited = client.AskForPiece(source, read);
        LastSource = source;
        int askedBytes = (int)(read.Position + read.BytesMax);
        AskAhead(_expected.Select(file => file.Key == _copy.Prefix.Key
            ? file with { Source = source, HeldBytes = Math.Max(file.HeldBytes, askedBytes) }
            : file));
    }

    private void AskAhead(IEnumerable<WantedFile> files)
    {
        var guesses = files.SelectMany(
            file => ExtentCopy.ReadsFor(file.Key, file.HeldBytes, file.Bytes), (file, read) => (file.Source, read));
        Dictionary<(string, ExtentRead), TopicExchange> earlier = _ahead;
        _ahead = [];
        long bytes = 0;
        foreach ((string source, ExtentRead read) in guesses.Take(TopicTransferClient.SentMax))
        {
            bytes += read.BytesMax;
            if (earlier.Remove((source, read), out TopicExchange? asked) && !asked.HasFailed)
                _ahead[(source, read)] = asked;
            else if (_ahead.Count < _depth && bytes <= AheadBytesMax)
                _ahead[(source, read)] = client.AskForPiece(source, read);
        }
        if (earlier.Count > 0)
            _depth = Math.Max(1, _depth / 2);
    }
}
