using System.CommandLine;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Logger;

/// <summary>The flags of a Logger that uploads to a bucket.</summary>
internal sealed class BucketFlags
{
    private const string KeepAll = "all";
    private const long CacheBytesMin = 16 << 20;
    private const long AuditBytesMin = 1 << 20;

    private static readonly UploadOptions Defaults = new();

    private readonly FlagOption<BucketAddress?> _bucket = Flag.Value<BucketAddress?>(
        "bucket", "s3://BUCKET/PREFIX", "upload log, messages and snapshots there, and read old messages from there",
        BucketAddress.Parse, null, "off");
    private readonly EndpointFlags _endpoint = new();
    private readonly FlagOption<long> _every = Flag.Value(
        "bucket-every", "TIME", "time between uploads of the log, 100ms to 1h",
        text => ParseMicros("-bucket-every", text, "100ms", "1h"), Defaults.EveryMicros, "5s");
    private readonly FlagOption<long> _base = Flag.Value(
        "bucket-base", "TIME", "time between uploads of a snapshot, from which a restore begins, 1s to 30d",
        text => ParseMicros("-bucket-base", text, "1s", "30d"), Defaults.BaseMicros, "24h");
    private readonly FlagOption<long> _keep = Age(
        "bucket-keep", "how far back a restore must be possible, such as 30d; older log and snapshots are deleted");
    private readonly FlagOption<long> _history = Age(
        "bucket-history", "delete messages from the bucket that are older than this and that no restore needs");
    private readonly FlagOption<long> _cache = Flag.Value(
        "bucket-cache", "SIZE", "disk space of each cluster for old messages that are read from the bucket",
        text => SizeText.Parse("-bucket-cache", text, CacheBytesMin, "16M"), Defaults.CacheBytes, "256M");
    private readonly FlagOption<long> _audit = Flag.Value(
        "bucket-audit", "SIZE", "how much of each cluster is downloaded in a day to find damaged objects; 0: nothing",
        text => text == "0" ? 0 : SizeText.Parse("-bucket-audit", text, AuditBytesMin, "1M"),
        Defaults.ReadBackBytesPerDay, "1G");

    public IEnumerable<Option> Options =>
        [_bucket, .. _endpoint.Options, _every, _base, _keep, _history, _cache, _audit];

    /// <summary>What they say; null without <c>-bucket</c>.</summary>
    /// <exception cref="ChorusException">They make no sense together, or there is no key.</exception>
    public BucketSettings? Read(ParseResult parsed, Func<string, string?> variable)
    {
        if (parsed.GetValue(_bucket) is not { } address)
        {
            if (Options.FirstOrDefault(option => parsed.GetResult(option) is { Implicit: false }) is { } given)
                throw ChorusException.Usage($"{given.Name} requires -bucket", "Add -bucket s3://BUCKET/PREFIX");
            return null;
        }
        var upload = new UploadOptions
        {
            EveryMicros = parsed.GetValue(_every),
            BaseMicros = parsed.GetValue(_base),
            KeepMicros = LimitOf(parsed.GetValue(_keep)),
            HistoryMicros = LimitOf(parsed.GetValue(_history)),
            CacheBytes = parsed.GetValue(_cache),
            ReadBackBytesPerDay = parsed.GetValue(_audit),
        };
        FlagChecks.Require(
            upload.HistoryMicros is null || upload.KeepMicros is not null,
            "-bucket-history requires -bucket-keep, because a restore of any time needs all messages",
            "Add -bucket-keep, as in -bucket-keep 30d");
        return new BucketSettings(
            _endpoint.Complete(parsed, address, variable), new BucketCredentials(variable), upload);
    }

    private static FlagOption<long> Age(string name, string help) => Flag.Value(
        name, "TIME", help, text => text == KeepAll ? 0 : ParseMicros($"-{name}", text, "1s", "36500d"),
        0, KeepAll);

    private static long? LimitOf(long ageMicros) => ageMicros == 0 ? null : ageMicros;

    // A unit is required: 30 could mean days as well as seconds.
    private static long ParseMicros(string flag, string text, string min, string max) =>
        TimeText.Duration(text) is { } time && time >= TimeText.Duration(min) && time <= TimeText.Duration(max)
            ? time.Ticks / TimeSpan.TicksPerMicrosecond
            : throw ChorusException.Usage(
                $"{flag}: '{text}' is not a duration from {min} to {max}",
                "Write it with a unit, as in 5s, 12h or 30d");
}
