using Chorus.Common.KeyValue;
using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>Keeps a replica or Logger from starting while the volume of its folder <c>topics</c> is missing.</summary>
/// <remarks>
/// The server would take its messages for lost, and store new ones in the bare folder, which the volume covers when it
/// returns. So the data directory and the volume each get an empty file, and the first requires the second. A list of
/// mount points would not do: a container has a mount there even if its host lacks the volume, and a copy of the whole
/// data directory needs none.
/// </remarks>
internal static class TopicsVolume
{
    private const string NoteName = "topics-volume";
    private const string MarkName = NodeDirectory.VolumeMarkName;

    /// <summary>Refuses a start without the volume, and otherwise notes whether there is one.</summary>
    /// <exception cref="ChorusException">It is missing.</exception>
    public static void Require(IStorage data, MountPoints mounts)
    {
        var topics = new TopicFolder(data);
        bool isNoted = data.Exists(NoteName);
        if (isNoted && !topics.Exists(MarkName))
        {
            // Its service manager tries again after this exit code.
            throw new ChorusException(
                ExitCodes.Unreachable, "data_missing",
                $"{topics.Location} was on a volume of its own, which is not mounted there now",
                "Mount that volume, and start the server again. To go on with what is there now, and fetch the "
                    + "missing messages from the other servers, delete "
                    + Path.Combine(data.Location, NoteName));
        }

        bool hasVolume = mounts.Of(topics.Location) != mounts.Of(data.Location);
        if (isNoted && !hasVolume)
        {
            data.Delete(NoteName);
            data.SyncDirectory();
        }
        // Left in a copy of the messages, the mark would later let that folder pass for a volume that covers it.
        if (!hasVolume && topics.Exists(MarkName))
            topics.Delete(MarkName);
        if (hasVolume && !isNoted)
            Note(data, topics);
    }

    private static void Note(IStorage data, IStorage topics)
    {
        try
        {
            topics.Replace(MarkName, $"{MarkName}.tmp", [], isDraft: true);
            data.Replace(NoteName, $"{NoteName}.tmp", [], isDraft: true);
        }
        catch (Exception error) when (error is DiskFullException or UnauthorizedAccessException
            || (error is IOException failure && PosixStorage.IsReadOnly(failure)))
        {
            // The next start tries again. The first message that is stored reports the cause.
        }
    }
}
