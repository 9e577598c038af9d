using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>A message that a shared consumer has handed out, and that is not finished.</summary>
internal sealed class Job(TopicRecord.Types.Job info) : TopicEntry
{
    /// <summary>What a job of a queue with order by key takes of the memory quota, without its error.</summary>
    public const int QuotaBytes = 512;

    // What the digest has encoded. A snapshot takes all jobs in one round of the loop, and must not encode them again.
    private byte[]? _encoded;

    /// <summary>Orders the jobs of a consumer by their deadlines.</summary>
    public static IComparer<Job> ByDeadline { get; } = Comparer<Job>.Create(Compare);

    /// <summary>All of it.</summary>
    public TopicRecord.Types.Job Info => info;

    /// <summary>See <see cref="TakenJob.Suspect"/>.</summary>
    public bool IsSuspect => info.Lapses >= 2;

    /// <summary>Ends each change of <see cref="Info"/>.</summary>
    public void MoveTo(TopicRecord.Types.Job.Types.State next, long dueMicros)
    {
        info.State = next;
        info.DueMicros = dueMicros;
        _encoded = null;
    }

    /// <inheritdoc/>
    public override TopicRecord ToRecord() => new() { Job = info };

    /// <inheritdoc/>
    public override byte[] Encode() => _encoded ??= base.Encode();

    private static int Compare(Job one, Job other) => (one.Info.DueMicros, one.Info.Partition, one.Info.Offset)
        .CompareTo((other.Info.DueMicros, other.Info.Partition, other.Info.Offset));
}
