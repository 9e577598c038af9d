using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>
/// Reads the outlines that <see cref="TrimPlanner"/> asks for, one file at a time. Needs the lock of the state.
/// </summary>
internal sealed class OutlineReads(TopicPort port, TopicState state, MessageStore store, TopicDisk disk)
{
    private bool _isReading;

    /// <summary>Begins the next read. A damaged extent is asked for again, and read when it is repaired.</summary>
    public void Work()
    {
        while (!_isReading && state.Unread.TryDequeue(out (Extent Extent, long UntilMicros) next))
        {
            (Extent extent, ExtentInfo info) = (next.Extent, next.Extent.Describe());
            if (store.HeldOf(extent.Key) < extent.Bytes || extent.Outline?.Bytes == extent.Bytes)
                continue;
            (_isReading, long untilMicros) = (true, next.UntilMicros);
            Outline? outline = null;
            store.AfterWrite(() => disk.Run(() => outline = Outline.Read(port.Storage, info, untilMicros), _ =>
            {
                (_isReading, extent.Outline) = (false, outline);
                if (outline is null)
                    store.NoteDamaged(extent.Key);
            }));
        }
    }
}
