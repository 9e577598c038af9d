namespace Chorus.Bucket;

/// <summary>How often a Logger uploads, and how long the bucket keeps what it has.</summary>
internal sealed record UploadOptions
{
    /// <summary>The least time between two uploads of the log, unless more than one object waits.</summary>
    public long EveryMicros { get; init; } = 5_000_000;

    /// <summary>The time between two bases, by the time in the log; also between two full audits.</summary>
    public long BaseMicros { get; init; } = 86_400_000_000;

    /// <summary>With this much log since the last base, a 24th of <see cref="BaseMicros"/> is enough.</summary>
    public long BaseLogBytes { get; init; } = 1 << 30;

    /// <summary>How far back a restore must be possible; null: to the beginning.</summary>
    public long? KeepMicros { get; init; }

    /// <summary>How long messages are kept that no base needs; null: for ever.</summary>
    public long? HistoryMicros { get; init; }

    /// <summary>How much the audits may download in a day to find damaged objects; 0: nothing.</summary>
    public long ReadBackBytesPerDay { get; init; } = 1 << 30;

    /// <summary>The length of a part of a snapshot, and that from which a log object takes no more records.</summary>
    public int ObjectBytes { get; init; } = 16 << 20;

    /// <summary>Uploads of messages that run at the same time.</summary>
    public int CallsMax { get; init; } = 4;

    /// <summary>The size of the folder into which old messages are downloaded.</summary>
    public long CacheBytes { get; init; } = 256 << 20;
}
