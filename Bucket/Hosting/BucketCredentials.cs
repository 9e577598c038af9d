using Amazon.Runtime;
using Amazon.Runtime.CredentialManagement;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// The key for a bucket, from the first of the library's providers that a setting names: variables, a profile, a web
/// identity, a container's role, or the machine's. The library renews the keys of roles. Thread-safe.
/// </summary>
internal sealed class BucketCredentials : AWSCredentials
{
    private const long ReloadMs = 10_000;

    private readonly Func<string, string?> _variable;
    private volatile Provider _provider;
    private long _reloadAtMs = Environment.TickCount64 + ReloadMs;

    /// <summary>Chooses the provider, and sends no request yet.</summary>
    /// <param name="variable">Reads the environment.</param>
    /// <exception cref="ChorusException">There is none.</exception>
    public BucketCredentials(Func<string, string?> variable)
    {
        _variable = variable;
        var settings = new AwsSettings(variable);
        Region = settings.Region;
        FlagChecks.Require(
            Region.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'),
            "AWS_REGION is not the name of a region, or the profile's region is not", "Write a name such as eu-west-1");
        AwsLibrary.Use(settings);
        Provider? provider = OfVariables(settings) ?? OfProfile(settings) ?? OfRole(settings);
        _provider = provider ?? throw settings.ErrorIn("") ?? ChorusException.Usage(
            $"there is no key for the bucket, neither in the environment nor under [{settings.Profile}] in "
                + settings.Files,
            "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with AWS_SHARED_CREDENTIALS_FILE. For the "
                + $"role of an EC2 instance, set {AwsLibrary.MetadataDisabled}=false");
    }

    /// <summary>The region for which requests are signed.</summary>
    public string Region { get; }

    /// <summary>The key. The files are read again every few seconds, so that keys can be rotated.</summary>
    /// <exception cref="ChorusException">Its provider has failed.</exception>
    public override ImmutableCredentials GetCredentials()
    {
        Reload();
        Provider provider = _provider;
        try
        {
            return provider.Keys.Value.GetCredentials();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw Explain(provider, error);
        }
    }

    /// <summary>Gets the key before a request does, because the library's providers cannot be cancelled.</summary>
    /// <exception cref="ChorusException">Its provider has failed, or has not responded in time.</exception>
    public void Prepare(CancellationToken deadline)
    {
        if (_provider.Keys is { IsValueCreated: true, Value: BasicAWSCredentials or SessionAWSCredentials })
            return;
        try
        {
            Task.Factory.StartNew(GetCredentials, TaskCreationOptions.LongRunning).WaitAsync(deadline)
                .GetAwaiter().GetResult();
        }
        catch (OperationCanceledException)
        {
            throw Explain(_provider, new TimeoutException("it did not respond in time"));
        }
    }

    private static Provider? OfVariables(AwsSettings settings)
    {
        if (settings.Variable("AWS_ACCESS_KEY_ID") is not { } id
            || settings.Variable("AWS_SECRET_ACCESS_KEY") is not { } secret)
            return null;
        string? token = settings.Variable("AWS_SESSION_TOKEN");
        RequirePrintable(id + token);
        return new Provider(
            "the variables",
            () => token is null ? new BasicAWSCredentials(id, secret) : new SessionAWSCredentials(id, secret, token));
    }

    private static Provider? OfProfile(AwsSettings settings)
    {
        settings.CheckProfile();
        string name = $"[{settings.Profile}] in {settings.Files}";
        if (!settings.TryGetProfile(settings.Profile, out CredentialProfile profile))
        {
            FlagChecks.Require(
                settings.Of("sso_account_id") is null, $"{name} uses single sign-on, which is not supported",
                "Set the variables that aws configure export-credentials --format env prints");
            return null;
        }
        RequirePrintable(profile.Options.AccessKey + profile.Options.Token);
        FlagChecks.Require(
            profile.CanCreateAWSCredentials, $"{name} has an incomplete key, or settings that contradict each other",
            "Give it aws_access_key_id and aws_secret_access_key, or role_arn with the source of its key");
        return new Provider(name, () => AWSCredentialsFactory.GetAWSCredentials(profile, settings))
        {
            FileKeys =
            [
                .. settings.AlongRoles("aws_access_key_id"), .. settings.AlongRoles("aws_secret_access_key"),
                .. settings.AlongRoles("aws_session_token"),
            ],
        };
    }

    private static Provider? OfRole(AwsSettings settings)
    {
        if (settings.Variable("AWS_WEB_IDENTITY_TOKEN_FILE") is not null)
            return new("AWS_WEB_IDENTITY_TOKEN_FILE", AssumeRoleWithWebIdentityCredentials.FromEnvironmentVariables);
        if (settings.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") is not null
            || settings.Variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") is not null)
            return new("the role of the container", () => new GenericContainerCredentials());
        return AwsLibrary.AllowsMetadata(settings)
            ? new("the role of the instance", () => new InstanceProfileAWSCredentials())
            : null;
    }

    // Such a key cannot be sent, and the failure would pass for an outage of the bucket.
    private static void RequirePrintable(string text) => FlagChecks.Require(
        text.All(letter => letter is >= ' ' and <= '~'),
        "the id or the session token of the bucket's key has a character that is not printable ASCII",
        "Copy it again, without typographic quotes or line breaks");

    // What a program has printed may be a secret.
    private static ChorusException Explain(Provider provider, Exception error)
    {
        const string Cure = "Check the role, its trust policy, and the service or program that hands out its keys";
        string what = $"no key for the bucket has come from {provider.Name}";
        for (Exception? cause = error; cause is not null; cause = cause.InnerException)
        {
            if (cause is ProcessAWSCredentialException)
                return new(ExitCodes.Unreachable, BucketErrors.UnreachableCode, $"{what}: its program failed", Cure);
            if (cause is AmazonServiceException { ErrorCode: "AccessDenied" or "InvalidIdentityToken" } refusal)
                return ChorusException.Failed("bucket_refused", $"{what}: {refusal.ErrorCode}", Cure);
        }
        string why = S3Bucket.Printable(error.GetBaseException().Message).TrimEnd('.');
        return new ChorusException(ExitCodes.Unreachable, BucketErrors.UnreachableCode, $"{what}: {why}", Cure);
    }

    private void Reload()
    {
        if (_provider.FileKeys is not { } known || Environment.TickCount64 < Volatile.Read(ref _reloadAtMs))
            return;
        Volatile.Write(ref _reloadAtMs, Environment.TickCount64 + ReloadMs);
        try
        {
            if (OfProfile(new AwsSettings(_variable)) is { } read && !read.FileKeys!.SequenceEqual(known))
                _provider = read;
        }
        catch (ChorusException)
        {
            // The file may be half written, and the old key may still work.
        }
    }

    private sealed class Provider(string name, Func<AWSCredentials> create)
    {
        public string Name => name;

        /// <summary>Creating it may need a request, and is repeated after a failure.</summary>
        public Lazy<AWSCredentials> Keys { get; } = new(create, LazyThreadSafetyMode.PublicationOnly);

        /// <summary>The keys in the files on which it rests; null if it is not of a profile.</summary>
        public string?[]? FileKeys { get; init; }
    }
}
