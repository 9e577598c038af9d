namespace Chorus.Common.Log;

/// <summary>
/// Lets a thread wait where something has run out that others will give back, such as the file descriptors of the
/// process: that is no failure of the disk. Threads without it fail.
/// </summary>
/// <param name="isWanted">Asked on the waiting thread: false when it is to end, and so to fail.</param>
internal sealed class IoRetry(Func<bool> isWanted)
{
    private const int RestMs = 20;

    [ThreadStatic]
    private static IoRetry? t_current;
    private readonly Func<bool> _isWanted = isWanted;
    private volatile string? _reason;

    /// <summary>What the thread waits for, in the words of the system; null while it does not.</summary>
    public string? Reason => _reason;

    /// <summary>The calling thread has it from now on.</summary>
    public void Enter() => t_current = this;

    /// <summary>The thread waits no longer.</summary>
    public void Ended() => _reason = null;

    /// <summary>Rests for a moment before another attempt.</summary>
    /// <param name="error">Why the last one failed.</param>
    /// <returns>False where there is to be no other.</returns>
    public static bool TryRest(IOException error)
    {
        if (t_current is not { } current || !current._isWanted())
            return false;
        current._reason = error.Message;
        Thread.Sleep(RestMs);
        return true;
    }

    /// <summary>
    /// Writes where room was reserved. A file system that puts every write elsewhere (btrfs, ZFS) may have none all the
    /// same: it says so before it takes the bytes, so they can be written again once there is.
    /// </summary>
    public static void Write(IStorageFile file, long offset, ReadOnlySpan<byte> bytes)
    {
        while (true)
        {
            try
            {
                file.Write(offset, bytes);
                return;
            }
            catch (DiskFullException error)
            {
                if (!TryRest(error))
                    throw;
            }
        }
    }

    /// <summary>Renames or deletes, and waits while the directory has no room for that.</summary>
    public static void ChangeName(Action change)
    {
        while (true)
        {
            try
            {
                change();
                return;
            }
            catch (DiskFullException error)
            {
                if (!TryRest(error))
                    throw;
            }
        }
    }
}
