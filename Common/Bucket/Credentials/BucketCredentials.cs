using Amazon.Runtime;
using Chorus.Common.Hosting;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>The key for a bucket, from the source that <see cref="KeySearch"/> finds. Thread-safe.</summary>
internal sealed class BucketCredentials : AWSCredentials
{
    private const long ReloadMicros = 10_000_000;

    // Longer than a request waits for its key, so that a slow source serves the next request.
    private static readonly TimeSpan UsualPatience = TimeSpan.FromSeconds(30);

    private readonly Func<string, string?> _variable;
    private readonly IClock _clock;
    private readonly TimeSpan _patience;
    private volatile Provider _provider;
    private long _reloadAtMicros;

    /// <summary>Chooses the source, and sends no request yet.</summary>
    /// <param name="variable">Reads the environment.</param>
    /// <exception cref="ChorusException">There is none.</exception>
    public BucketCredentials(Func<string, string?> variable)
        : this(variable, new SystemClock(), UsualPatience)
    {
    }

    /// <summary>The same with another clock, and another time after which a call of the source is given up.</summary>
    public BucketCredentials(Func<string, string?> variable, IClock clock, TimeSpan patience)
    {
        _variable = variable;
        _clock = clock;
        _patience = patience;
        _reloadAtMicros = clock.MonotonicMicros + ReloadMicros;
        var settings = new AwsSettings(variable);
        Region = settings.Region;
        FlagChecks.Require(
            Region.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'),
            "AWS_REGION is not the name of a region, or the profile's region is not", "Write a name such as eu-west-1");
        AwsLibrary.Use(settings);
        _provider = ProviderOf(new KeySearch(settings).Find());
    }

    /// <summary>The region for which requests are signed.</summary>
    public string Region { get; }

    /// <summary>The key. The files are read again every few seconds, so that keys can be rotated.</summary>
    /// <exception cref="ChorusException">Its source has failed.</exception>
    public override ImmutableCredentials GetCredentials() => Get(CancellationToken.None);

    /// <summary>Gets the key before a request does, because the library cannot cancel its wait for one.</summary>
    /// <exception cref="ChorusException">Its source has failed, or has not responded in time.</exception>
    public void Prepare(CancellationToken deadline) => Get(deadline);

    private static ChorusException Explain(FoundSource found, Exception error)
    {
        const string Cure = "Check the role, its trust policy, and the service or program that hands out its keys";
        string what = $"no key for the bucket has come from {found.Name}";
        for (Exception? cause = error; cause is not null; cause = cause.InnerException)
        {
            if (cause is AmazonServiceException { ErrorCode: "AccessDenied" or "InvalidIdentityToken" } refusal)
                return ChorusException.Failed("bucket_refused", $"{what}: {refusal.ErrorCode}", Cure);
        }
        string why = error is OperationCanceledException
            ? "it did not respond in time"
            : S3Bucket.Printable(error.GetBaseException().Message).TrimEnd('.');
        return new ChorusException(ExitCodes.Unreachable, BucketErrors.UnreachableCode, $"{what}: {why}", Cure);
    }

    private Provider ProviderOf(FoundSource found) => new(found, new RenewedKey(found.Source, _clock, _patience));

    private ImmutableCredentials Get(CancellationToken deadline)
    {
        Reload();
        Provider provider = _provider;
        try
        {
            return provider.Key.Get(deadline);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw Explain(provider.Found, error);
        }
    }

    // A file may be half written while the old key still works. So neither an error nor a source outside the files
    // takes its place.
    private void Reload()
    {
        FoundSource known = _provider.Found;
        if (!known.IsOfProfile || _clock.MonotonicMicros < Volatile.Read(ref _reloadAtMicros))
            return;
        Volatile.Write(ref _reloadAtMicros, _clock.MonotonicMicros + ReloadMicros);
        try
        {
            FoundSource found = new KeySearch(new AwsSettings(_variable)).Find();
            if (found.IsOfProfile && found.Source != known.Source)
                _provider = ProviderOf(found);
        }
        catch (ChorusException)
        {
            // The next reload tries again.
        }
    }

    private sealed record Provider(FoundSource Found, RenewedKey Key);
}
