using System.Collections.Frozen;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>The table that says what each kind of topic step may do. A new kind needs a row here.</summary>
internal static class StepKinds
{
    private const StepCompany Anywhere = StepCompany.Anywhere;
    private const StepSender Members = StepSender.Members;
    private const StepSender Leader = StepSender.Leader;

    private static readonly FrozenDictionary<Kind, StepKind> Rows = new StepKind[]
    {
        new(Kind.Publish, Version: 3, StepFamily.Publish, Anywhere, Batches: StepBatches.Compressible),
        new(Kind.Commit, Version: 3, Company: Anywhere),
        new(Kind.Create, Version: 3, StepFamily.Create),
        new(Kind.Set, Version: 3, StepFamily.Configure),
        new(Kind.Delete, Version: 3),
        new(Kind.Trim, Version: 3),
        new(Kind.Expire, Version: 3),
        new(Kind.Join, Version: 3),
        new(Kind.Leave, Version: 3),
        new(Kind.Reset, Version: 3),
        new(Kind.DeleteConsumer, Version: 3),

        new(Kind.NewRules, Version: 4, Sender: Leader),
        new(Kind.Append, Version: 4, StepFamily.Append, Batches: StepBatches.Compressible),
        new(Kind.NewProducer, Version: 4),
        new(Kind.Grow, Version: 4),
        new(Kind.CreateWithPartitioner, Version: 4, StepFamily.Create),

        new(Kind.Configure, Version: 5, StepFamily.Configure),
        new(Kind.CreateConfigured, Version: 5, StepFamily.Create),
        new(Kind.Resume, Version: 5, StepFamily.Append, Sender: Members, Batches: StepBatches.Compressed),
        new(Kind.PublishCompressed, Version: 5, StepFamily.Publish, Anywhere, Members, StepBatches.Compressed),
        new(Kind.AppendCompressed, Version: 5, StepFamily.Append, Sender: Members, Batches: StepBatches.Compressed),
        new(Kind.Share, Version: 5),
        new(Kind.Take, Version: 5, Company: StepCompany.Last),
        new(Kind.Settle, Version: 5, Company: Anywhere),
        new(Kind.Wake, Version: 5),

        new(Kind.Pause, Version: 6, StepFamily.Control),
        new(Kind.Unpause, Version: 6, StepFamily.Control),
        new(Kind.Retry, Version: 6, StepFamily.Control),
        new(Kind.Claim, Version: 6, StepFamily.Control),
        new(Kind.Skip, Version: 6, StepFamily.Control, StepCompany.BeforePublishes),
        new(Kind.Unshare, Version: 6, StepFamily.Control),
        new(Kind.Mark, Version: 6, StepFamily.Control),
        new(Kind.AppendLarge, Version: 6, StepFamily.Append, Sender: Members, Batches: StepBatches.Compressed),
        new(Kind.ConfigureCompaction, Version: 6, StepFamily.Configure),
        new(Kind.CreateCompacted, Version: 6, StepFamily.Create),
        // Apply cannot verify a block, and a wrong one would destroy messages.
        new(Kind.Keep, Version: 6, Sender: Leader, Batches: StepBatches.Block),

        new(Kind.Stage, Version: 7, StepFamily.Append, Sender: Members, Batches: StepBatches.Compressible),
        new(Kind.StageCompressed, Version: 7, StepFamily.Append, Sender: Members, Batches: StepBatches.Compressed),
        new(Kind.Schedule, Version: 7, StepFamily.Timer, Anywhere),
        new(Kind.Cancel, Version: 7, StepFamily.Timer, Anywhere),
        // Apply knows neither the clocks nor the time zones.
        new(Kind.Fire, Version: 7, StepFamily.Timer, Sender: Leader),

        new(Kind.Reopen, Version: 8, StepFamily.Control, StepCompany.AfterSkip),

        new(Kind.ShareFifo, Version: 9),
        new(Kind.TakeFifo, Version: 9, Company: StepCompany.Last),
        new(Kind.EndFifo, Version: 9, StepFamily.Control),

        new(Kind.ExpireProducers, Version: 10, Sender: Leader),
        new(Kind.ShareByKey, Version: 10),
        new(Kind.TakeByKey, Version: 10, Company: StepCompany.Last),
        new(Kind.EndByKey, Version: 10, StepFamily.Control),
        // Apply cannot verify the hashes, and a wrong one would break the order of its key.
        new(Kind.NoteKeys, Version: 10, Sender: Leader),

        // Apply cannot verify the offsets either, and a missing one would lose its job.
        new(Kind.Unpark, Version: 11, Sender: Leader),
        new(Kind.PauseKey, Version: 11, StepFamily.Control),
        new(Kind.ResumeKey, Version: 11, StepFamily.Control),
        new(Kind.ClaimKey, Version: 11, StepFamily.Control),
        new(Kind.SetJobsPerKey, Version: 11, StepFamily.Control),
    }.ToFrozenDictionary(row => row.Kind);

    /// <summary>The row of a kind; null if this program does not know it. Allocates nothing.</summary>
    public static StepKind? Row(this Kind kind) => Rows.TryGetValue(kind, out StepKind? row) ? row : null;

    /// <summary>Whether steps of a kind have one batch for one partition.</summary>
    public static bool IsPublish(this Kind kind) => kind.Row() is { Family: StepFamily.Publish };

    /// <summary>Whether they have batches of Kafka's producers.</summary>
    public static bool IsAppend(this Kind kind) => kind.Row() is { Family: StepFamily.Append };

    /// <summary>Whether their one such batch waits for the end of a transaction.</summary>
    public static bool IsStage(this Kind kind) => kind is Kind.Stage or Kind.StageCompressed;

    /// <summary>Whether they create a topic, and fail if it exists.</summary>
    public static bool IsCreation(this Kind kind) => kind.Row() is { Family: StepFamily.Create };

    /// <summary>Whether they change the settings of a topic that exists.</summary>
    public static bool IsSetting(this Kind kind) => kind.Row() is { Family: StepFamily.Configure };

    /// <summary>Whether they set, cancel or fire timers.</summary>
    public static bool IsTimer(this Kind kind) => kind.Row() is { Family: StepFamily.Timer };

    /// <summary>Whether they create a shared consumer if it is missing.</summary>
    public static bool IsShare(this Kind kind) => kind is Kind.Share or Kind.ShareFifo or Kind.ShareByKey;

    /// <summary>Whether they lease the next jobs of a shared consumer.</summary>
    public static bool IsTake(this Kind kind) => kind is Kind.Take or Kind.TakeFifo or Kind.TakeByKey;

    /// <summary>Whether they steer a consumer that exists, or one of its jobs.</summary>
    public static bool IsControl(this Kind kind) => kind.Row() is { Family: StepFamily.Control };

    /// <summary>Whether their batches may be compressed.</summary>
    public static bool MayBeCompressed(this Kind kind) => kind.Row() is { Batches: StepBatches.Compressed };
}

/// <summary>What one kind of topic step may do.</summary>
/// <param name="Kind">The kind.</param>
/// <param name="Version">The command version that introduced it.</param>
/// <param name="Family">The kinds with which it shares its checks.</param>
/// <param name="Company">Where it may stand in a command that has other steps, or keys.</param>
/// <param name="Sender">From whom a leader accepts it.</param>
/// <param name="Batches">The messages that it carries for a partition.</param>
internal sealed record StepKind(
    Kind Kind, byte Version, StepFamily Family = StepFamily.None, StepCompany Company = StepCompany.Alone,
    StepSender Sender = StepSender.Clients, StepBatches Batches = StepBatches.None);

/// <summary>Kinds of steps that are checked and applied alike.</summary>
internal enum StepFamily
{
    None,
    Publish,
    Append,
    Create,
    Configure,
    Timer,
    Control,
}

/// <summary>Where a step may stand among others.</summary>
internal enum StepCompany
{
    Alone,
    Anywhere,
    Last,

    /// <summary>It is the first, and all others are publishes, or one is <see cref="AfterSkip"/>.</summary>
    BeforePublishes,

    /// <summary>It follows a SKIP, and the command has nothing else.</summary>
    AfterSkip,
}

/// <summary>Who may send a step.</summary>
internal enum StepSender
{
    /// <summary>Everyone who may write to the topic.</summary>
    Clients,

    /// <summary>The members of the cluster, whom the leader trusts to have verified the step.</summary>
    Members,

    /// <summary>Nobody: the leader writes it itself.</summary>
    Leader,
}

/// <summary>The messages that a step carries for a partition.</summary>
internal enum StepBatches
{
    None,

    /// <summary>They are plain, and the leader compresses them if their topic names a codec.</summary>
    Compressible,

    /// <summary>Any batch among them may be compressed.</summary>
    Compressed,

    /// <summary>A block of a compacted topic.</summary>
    Block,
}
