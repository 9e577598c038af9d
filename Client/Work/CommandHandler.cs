using System.Globalization;
using Chorus.Client.Commands;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Work;

/// <summary>Gives each job to a user's command, whose exit code and file of effects decide the outcome.</summary>
/// <param name="topics">The cluster and the terminal.</param>
/// <param name="options">The worker's settings.</param>
/// <param name="deadLetters">The name of the dead-letter topic.</param>
/// <param name="processes">Runs the command.</param>
/// <param name="folder">A private folder for the files of running jobs.</param>
internal sealed class CommandHandler(
    TopicOperations topics, WorkerOptions options, string deadLetters, JobProcesses processes, string folder)
    : IJobHandler
{
    // EX_DATAERR of sysexits.h.
    private const int RejectCode = 65;
    private const int SignalCodeBase = 128;
    private const int EffectsBytesMax = 8 << 20;
    private const int KeyBytesMax = 32 << 10;
    private const long RemindMs = 10_000;

    // Ctrl-C and systemd signal the whole group, so a command may end before this process has noticed.
    private static readonly TimeSpan SignalPatience = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan GraceMax = TimeSpan.FromSeconds(5);

    private long _files;
    private long _quietUntilMs = long.MinValue;

    public async Task<FailedAttempt?> HandleAsync(StoredMessage message, HeldJob job)
    {
        string input = Path.Combine(folder, $"{Interlocked.Increment(ref _files)}");
        string effects = $"{input}.effects";
        try
        {
            await File.WriteAllBytesAsync(input, message.Field(TopicMessage.ValueFieldNumber) ?? default)
                .ConfigureAwait(false);
            await File.WriteAllBytesAsync(effects, []).ConfigureAwait(false);
            int? code = await RunAsync(input, VariablesOf(message, job, effects), job).ConfigureAwait(false);
            if (code > SignalCodeBase)
                await Task.Delay(SignalPatience, topics.Stop).ConfigureAwait(false);
            if (code is null && job.Lost.IsCancellationRequested)
                topics.Warn($"warning: {NameOf(message)} is no longer this worker's, and its command was ended");
            return code switch
            {
                0 => await CommitAsync(job, effects).ConfigureAwait(false),
                null => Failure($"the command has run past its time limit of {TopicWords.AgeText(options.Timeout)}"),
                _ => Failure($"the command has ended with code {code}") with { IsFinal = code == RejectCode },
            };
        }
        finally
        {
            File.Delete(input);
            File.Delete(effects);
        }
    }

    public void Retries(StoredMessage message, TimeSpan delay, FailedAttempt failure) => topics.Warn(
        $"warning: {NameOf(message)} comes again "
            + (delay == TimeSpan.Zero ? "at once" : $"in {TopicWords.AgeText(delay)}")
            + $": {failure.Cause}");

    public void GaveUp(StoredMessage message, FailedAttempt failure) =>
        topics.Warn($"warning: {NameOf(message)} is now a dead letter in {deadLetters}: {failure.Cause}");

    /// <summary>Says now and then what the worker waits for. Throws if waiting cannot help.</summary>
    public void Report(bool awaitsTopic, ChorusClientException? outage)
    {
        if (outage is ClientException { Result.IsDenied: true })
            throw outage;
        if ((outage is null && !awaitsTopic) || Environment.TickCount64 < _quietUntilMs)
            return;
        _quietUntilMs = Environment.TickCount64 + RemindMs;
        topics.Warn($"note: waiting: {outage?.Message ?? $"there is no topic {options.Topic} yet"}");
    }

    private static string NameOf(StoredMessage message) => $"job {message.Offset} of partition {message.Partition}";

    private static FailedAttempt Failure(string cause) =>
        new(new ChorusClientException(cause), IsFinal: false) { Cause = cause };

    private static Dictionary<string, string> VariablesOf(StoredMessage message, HeldJob job, string effects)
    {
        // An environment cannot hold every key.
        ReadOnlySpan<byte> key = (message.Field(TopicMessage.KeyFieldNumber) ?? default).Span;
        return new()
        {
            ["CHORUS_EFFECTS"] = effects,
            ["CHORUS_JOB_ATTEMPT"] = job.Attempt.ToString(CultureInfo.InvariantCulture),
            ["CHORUS_JOB_PARTITION"] = message.Partition.ToString(CultureInfo.InvariantCulture),
            ["CHORUS_JOB_OFFSET"] = message.Offset.ToString(CultureInfo.InvariantCulture),
            ["CHORUS_JOB_KEY"] = key.Length > KeyBytesMax || key.Contains((byte)0) ? "" : ByteText.Decode(key),
        };
    }

    private async Task<int?> RunAsync(string input, Dictionary<string, string> variables, HeldJob job)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(job.Lost);
        end.CancelAfter(options.Timeout);
        // The lease is not renewed after the time limit.
        TimeSpan grace = options.Lease / 3 < GraceMax ? options.Lease / 3 : GraceMax;
        return await processes.RunAsync(input, variables, grace, end.Token).ConfigureAwait(false);
    }

    private async Task<FailedAttempt?> CommitAsync(HeldJob job, string file)
    {
        try
        {
            CommitEffects effects = await ReadEffectsAsync(file).ConfigureAwait(false);
            if (effects.IsEmpty)
            {
                job.Acknowledge();
                return null;
            }
            return await JobRunner.CommitAsync(job, effects).ConfigureAwait(false) == CommitOutcome.ConditionFailed
                ? Failure("a condition of its effects does not hold")
                : null;
        }
        catch (Exception error)
            when (error is ChorusException or ChorusClientException or IOException or UnauthorizedAccessException)
        {
            string cure = error is ChorusException { Cure.Length: > 0 } known ? $". {known.Cure}" : "";
            return new FailedAttempt(error, IsFinal: false)
            {
                Cause = $"its effects were refused: {error.Message}{cure}",
            };
        }
    }

    private async Task<CommitEffects> ReadEffectsAsync(string file)
    {
        var info = new FileInfo(file);
        if (!info.Exists || info.Length == 0)
            return CommitEffects.None;
        if (info.Length > EffectsBytesMax)
            throw new IOException($"the file has more than {EffectsBytesMax >> 20} MiB");
        byte[] bytes = await File.ReadAllBytesAsync(file).ConfigureAwait(false);
        using var input = new ByteLineReader(new MemoryStream(bytes));
        List<string> lines = [];
        while (input.ReadLine() is { } line)
            lines.Add(line);
        if (lines.All(line => line.Trim() is "" or ['#', ..]))
            return CommitEffects.None;
        var reader = new TransactionReader(topics.Text);
        // An empty line has no meaning here, and is kept only for the numbers in errors.
        foreach (string line in lines)
            reader.Add(string.IsNullOrWhiteSpace(line) ? "#" : line);
        IReadOnlyList<KeyEdit> edits = reader.Finish();
        return new CommitEffects(edits.Count == 0 ? null : KeyEdit.ToCommand(edits), reader.TopicSteps);
    }
}
