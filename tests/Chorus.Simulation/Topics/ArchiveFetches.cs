using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Simulation.Topics;

internal static class ArchiveFetches
{
    /// <summary>Runs all steps of a fetch at once, and returns the serialized page.</summary>
    public static byte[] Fetch(this ArchiveReads reads, string topic, TopicFetch fetch) =>
        reads.Read(topic, reads.Plan(topic, fetch), reads.NewReader()).Payload.ToArray();
}
