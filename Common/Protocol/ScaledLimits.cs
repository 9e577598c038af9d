namespace Chorus.Common.Protocol;

/// <summary>
/// The limits that are too large for a simulated run of a few seconds to reach, and which the simulator therefore
/// scales down. The types that use them say what each one means.
/// </summary>
/// <remarks>
/// Most of these decide what <c>Apply</c> does, so replicas with different values would diverge. For that reason no
/// flag, environment variable or public member may select the small set. Only the simulator does, for its whole
/// process, before its first run.
/// </remarks>
internal sealed class ScaledLimits
{
    private ScaledLimits()
    {
    }

    /// <summary>The limits of this process.</summary>
    public static ScaledLimits Current { get; private set; } = new();

    public long JobTickMicros { get; private init; } = 100_000;

    public uint PromptLapses { get; private init; } = 5;

    public uint LapseDelayMsMin { get; private init; } = 32_000;

    public uint LapseDelayMsMax { get; private init; } = 3_600_000;

    public int OpenJobsMax { get; private init; } = 16_384;

    public int LookAhead { get; private init; } = 100_000;

    public int KeysPerStep { get; private init; } = 4_096;

    public int KeyShareMin { get; private init; } = 4;

    public int KeyShareMax { get; private init; } = 256;

    public int ListedBacklogMin { get; private init; } = 10;

    public ulong KeyHashes { get; private init; } = ulong.MaxValue;

    public int JobErrorBytesMax { get; private init; } = 1_024;

    public int AllJobErrorsBytesMax { get; private init; } = 16 << 20;

    public int ShortJobErrorBytesMax { get; private init; } = 64;

    public int KafkaProducersMax { get; private init; } = 65_536;

    public int TransactionBytesMax { get; private init; } = 64 << 20;

    public int TransactionEntriesMax { get; private init; } = 262_144;

    public int TransactionalIdsMax { get; private init; } = 65_536;

    public int LongSeriesIds { get; private init; } = 4_096;

    public int TransactionSequencesMax { get; private init; } = 65_536;

    public int TransactionEpochMax { get; private init; } = short.MaxValue - 1;

    public int SharedAppendBytesMax { get; private init; } = 1 << 20;

    public int AppendRoundBytes { get; private init; } = 256 << 10;

    public int LargeAppendBytes { get; private init; } = 12 << 10;

    /// <summary>Selects the small set. Only the simulator may call this.</summary>
    public static void ScaleDown() => Current = new ScaledLimits
    {
        JobTickMicros = 20_000,
        PromptLapses = 1,
        LapseDelayMsMin = 20,
        LapseDelayMsMax = 200,
        OpenJobsMax = 12,
        LookAhead = 24,
        KeysPerStep = 8,
        KeyShareMin = 2,
        KeyShareMax = 4,
        ListedBacklogMin = 4,
        KeyHashes = 16,
        JobErrorBytesMax = 24,
        AllJobErrorsBytesMax = 60,
        ShortJobErrorBytesMax = 4,
        KafkaProducersMax = 12,
        TransactionBytesMax = 16 * TransactionRules.EntryBytes,
        TransactionEntriesMax = 4,
        TransactionalIdsMax = 5,
        LongSeriesIds = 3,
        TransactionSequencesMax = 8,
        TransactionEpochMax = 4,
        SharedAppendBytesMax = 64,
        AppendRoundBytes = 256,
        LargeAppendBytes = 192,
    };
}
