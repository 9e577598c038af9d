namespace Chorus.Common.Log;

/// <summary>
/// Sees the calls that the threads of a server make to files: which one has not returned, and how long flushes take.
/// A hung disk reports no error, so this is the only way to notice it. Thread-safe.
/// </summary>
/// <remarks>
/// The storage layer announces every call by <see cref="Begin"/>. A server names the threads that it needs in order to
/// make progress, and so it covers their files in whatever folder they are.
/// </remarks>
/// <param name="clock">Monotonic time in microseconds; called by any thread.</param>
internal sealed class DiskMonitor(Func<long> clock)
{
    private const int FlushesKept = 5;
    private const long FlushValidMicros = 60_000_000;

    [ThreadStatic]
    private static Caller? t_caller;

    private readonly Lock _lock = new();
    private readonly List<Caller> _callers = [];
    private readonly Queue<(long Micros, long EndedAtMicros)> _flushes = new();

    /// <summary>The call that has been under way for the longest time; null if there is none.</summary>
    public PendingFileCall? Oldest
    {
        get
        {
            PendingFileCall? oldest = null;
            lock (_lock)
            {
                foreach (Caller caller in _callers)
                {
                    if (caller.Pending is { } pending && (oldest is null || pending.Micros > oldest.Value.Micros))
                        oldest = pending;
                }
            }
            return oldest;
        }
    }

    /// <summary>The median duration of the last five flushes; 0 after a minute without any.</summary>
    public long FlushMicros
    {
        get
        {
            long since = NowMicros - FlushValidMicros;
            lock (_lock)
            {
                long[] recent =
                    [.. _flushes.Where(flush => flush.EndedAtMicros > since).Select(flush => flush.Micros).Order()];
                return recent.Length == 0 ? 0 : recent[(recent.Length - 1) / 2];
            }
        }
    }

    private long NowMicros => clock();

    /// <summary>The calling thread begins a call, which lasts until the result is disposed.</summary>
    /// <param name="kind">What it does.</param>
    /// <param name="path">The file or folder.</param>
    public static Call Begin(FileCallKind kind, string path) => t_caller?.Begin(kind, path) ?? default;

    /// <summary>Watches the calling thread until it disposes the result.</summary>
    public IDisposable WatchThread() => t_caller = AddCaller();

    /// <summary>Watches something that announces its calls itself, such as a simulated thread.</summary>
    public Caller AddCaller()
    {
        var caller = new Caller(this);
        lock (_lock)
            _callers.Add(caller);
        return caller;
    }

    private void NoteFlush(long beganAtMicros)
    {
        long now = NowMicros;
        lock (_lock)
        {
            if (_flushes.Count == FlushesKept)
                _flushes.Dequeue();
            _flushes.Enqueue((now - beganAtMicros, now));
        }
    }

    /// <summary>A call under way. The default value stands for one that is not watched.</summary>
    public readonly struct Call(Caller? caller) : IDisposable
    {
        /// <summary>The call has returned.</summary>
        public void Dispose() => caller?.End();
    }

    /// <summary>One thread, which makes one call at a time.</summary>
    public sealed class Caller(DiskMonitor monitor) : IDisposable
    {
        // The path is written last and read first, so a reader never pairs it with the time of an earlier call.
        private volatile string? _path;
        private volatile FileCallKind _kind;
        private long _beganAtMicros;

        /// <summary>Its call under way; null if there is none.</summary>
        public PendingFileCall? Pending =>
            _path is { } path ? new(_kind, path, monitor.NowMicros - Volatile.Read(ref _beganAtMicros)) : null;

        /// <summary>Begins a call. One that is made within another counts as a part of that.</summary>
        public Call Begin(FileCallKind kind, string path)
        {
            if (_path is not null)
                return default;
            Volatile.Write(ref _beganAtMicros, monitor.NowMicros);
            _kind = kind;
            _path = path;
            return new Call(this);
        }

        /// <summary>Ends the call under way.</summary>
        public void End()
        {
            _path = null;
            if (_kind == FileCallKind.Flush)
                monitor.NoteFlush(_beganAtMicros);
        }

        /// <summary>Ends the watch.</summary>
        public void Dispose()
        {
            if (t_caller == this)
                t_caller = null;
            lock (monitor._lock)
                monitor._callers.Remove(this);
        }
    }
}

/// <summary>What a call does to a file or a folder.</summary>
internal enum FileCallKind
{
    /// <summary>Reads its content.</summary>
    Read,

    /// <summary>Changes its content or its length.</summary>
    Write,

    /// <summary>Makes it durable.</summary>
    Flush,

    /// <summary>Opens, closes, lists, renames or deletes it, or asks for its length or the free space.</summary>
    Access,
}

/// <summary>A call that has not returned.</summary>
/// <param name="Kind">What it does.</param>
/// <param name="Path">The file or folder.</param>
/// <param name="Micros">How long it has been under way.</param>
internal readonly record struct PendingFileCall(FileCallKind Kind, string Path, long Micros)
{
    /// <summary>Names the call, as in "a write to /data/members".</summary>
    public override string ToString() => Kind switch
    {
        FileCallKind.Read => $"a read of {Path}",
        FileCallKind.Write => $"a write to {Path}",
        FileCallKind.Flush => $"a flush of {Path}",
        _ => $"an access to {Path}",
    };
}
