using System.Globalization;
using Amazon;
using Amazon.Runtime;
using Amazon.SecurityToken;
using Amazon.SecurityToken.Model;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>A key, and when it expires; null: never.</summary>
internal sealed record FetchedKey(ImmutableCredentials Key, DateTime? ExpiresUtc);

/// <summary>
/// Hands out keys. A source keeps nothing between calls, so a call that hangs cannot hold up the next one. Two sources
/// are equal if their settings are.
/// </summary>
internal abstract record KeySource
{
    /// <summary>Gets a new key. It may block before it returns its task, and may ignore the cancellation.</summary>
    public abstract Task<FetchedKey> FetchAsync(CancellationToken cancellation);

    // The generated text would show secrets.
    public sealed override string ToString() => GetType().Name;

    /// <summary>Refuses a key that cannot be sent: the failure would pass for an outage of the bucket.</summary>
    public static void RequirePrintable(string id, string? token) => FlagChecks.Require(
        (id + token).All(letter => letter is >= ' ' and <= '~'),
        "the id or the session token of the bucket's key has a character that is not printable ASCII",
        "Copy it again, without typographic quotes or line breaks");

    /// <summary>Asks one of the library's providers once, and disposes it.</summary>
    protected static async Task<FetchedKey> AskAsync(RefreshingAWSCredentials provider)
    {
        using (provider)
        {
            provider.PreemptExpiryTime = TimeSpan.Zero;
            provider.ExpirationBuffer = TimeSpan.Zero;
            ImmutableCredentials key = await provider.GetCredentialsAsync().ConfigureAwait(false);
            return new FetchedKey(key, provider.Expiration);
        }
    }
}

/// <summary>A key that stands in the variables or in a file.</summary>
internal sealed record FixedKey(string Id, string Secret, string? Token) : KeySource
{
    public override Task<FetchedKey> FetchAsync(CancellationToken cancellation) =>
        Task.FromResult(new FetchedKey(new ImmutableCredentials(Id, Secret, Token), null));
}

/// <summary>The agent that ECS or EKS names in the variables of a container.</summary>
internal sealed record ContainerRole : KeySource
{
    public override Task<FetchedKey> FetchAsync(CancellationToken cancellation) =>
        AskAsync(new GenericContainerCredentials());
}

/// <summary>The metadata service of an EC2 instance.</summary>
internal sealed record InstanceRole : KeySource
{
    public override Task<FetchedKey> FetchAsync(CancellationToken cancellation) =>
        AskAsync(new InstanceProfileAWSCredentials());
}

/// <summary>A role whose keys come from STS.</summary>
internal abstract record StsRole : KeySource
{
    private const int RetriesMax = 2;

    public required string Arn { get; init; }

    /// <summary>Names the session in the account's audit trail; null: one is made up.</summary>
    public required string? SessionName { get; init; }

    public required string Region { get; init; }

    /// <summary>The URL of STS; null: Amazon's.</summary>
    public required string? Endpoint { get; init; }

    protected string NameSession() =>
        SessionName ?? $"chorus-{DateTimeOffset.UtcNow.ToUnixTimeSeconds().ToString(CultureInfo.InvariantCulture)}";

    protected static FetchedKey KeyOf(Credentials issued) => new(
        new ImmutableCredentials(issued.AccessKeyId, issued.SecretAccessKey, issued.SessionToken),
        issued.Expiration?.ToUniversalTime());

    protected AmazonSecurityTokenServiceClient Connect(AWSCredentials signer)
    {
        var config = new AmazonSecurityTokenServiceConfig
        {
            DefaultConfigurationMode = DefaultConfigurationMode.Standard,
            IgnoreConfiguredEndpointUrls = true,
            MaxErrorRetry = RetriesMax,
        };
        if (Endpoint is null)
        {
            config.RegionEndpoint = RegionEndpoint.GetBySystemName(Region);
        }
        else
        {
            config.ServiceURL = Endpoint;
            config.AuthenticationRegion = Region;
        }
        return new AmazonSecurityTokenServiceClient(signer, config);
    }
}

/// <summary>A role that is assumed with the key of another source.</summary>
internal sealed record AssumedRole(KeySource Source, string? ExternalId, int? DurationSeconds) : StsRole
{
    public override async Task<FetchedKey> FetchAsync(CancellationToken cancellation)
    {
        ImmutableCredentials key = (await Source.FetchAsync(cancellation).ConfigureAwait(false)).Key;
        using AmazonSecurityTokenServiceClient client = Connect(key.UseToken
            ? new SessionAWSCredentials(key.AccessKey, key.SecretKey, key.Token)
            : new BasicAWSCredentials(key.AccessKey, key.SecretKey));
        var request = new AssumeRoleRequest
        {
            RoleArn = Arn,
            RoleSessionName = NameSession(),
            ExternalId = ExternalId,
            DurationSeconds = DurationSeconds,
        };
        return KeyOf((await client.AssumeRoleAsync(request, cancellation).ConfigureAwait(false)).Credentials);
    }
}

/// <summary>A role that is assumed with the token in a file, which its issuer replaces from time to time.</summary>
internal sealed record WebIdentityRole(string TokenFile) : StsRole
{
    public override async Task<FetchedKey> FetchAsync(CancellationToken cancellation)
    {
        var request = new AssumeRoleWithWebIdentityRequest
        {
            RoleArn = Arn,
            RoleSessionName = NameSession(),
            WebIdentityToken = (await File.ReadAllTextAsync(TokenFile, cancellation).ConfigureAwait(false)).Trim(),
        };
        using AmazonSecurityTokenServiceClient client = Connect(new AnonymousAWSCredentials());
        AssumeRoleWithWebIdentityResponse response =
            await client.AssumeRoleWithWebIdentityAsync(request, cancellation).ConfigureAwait(false);
        return KeyOf(response.Credentials);
    }
}
