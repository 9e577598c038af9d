using Amazon.Runtime;
using Amazon.Runtime.CredentialManagement;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// The key for a bucket, from the AWS variables or from a credentials file. Unlike the library's own search, it never
/// asks a metadata service or runs a program.
/// </summary>
internal sealed class BucketCredentials : AWSCredentials
{
    private const long ReloadMs = 10_000;

    private readonly string _path;
    private readonly string _profile;
    private volatile ImmutableCredentials _current;
    private long _reloadAtMs = long.MaxValue;

    /// <summary>Finds the key.</summary>
    /// <param name="variable">Reads the environment.</param>
    /// <exception cref="ChorusException">There is none.</exception>
    public BucketCredentials(Func<string, string?> variable)
    {
        string? Of(string name) => variable(name)?.Trim() is { Length: > 0 } value ? value : null;
        _path = Of("AWS_SHARED_CREDENTIALS_FILE")
            ?? Path.Combine(Of("HOME") ?? Of("USERPROFILE") ?? "", ".aws", "credentials");
        _profile = Of("AWS_PROFILE") ?? "default";
        Region = Of("AWS_REGION") ?? Of("AWS_DEFAULT_REGION") ?? "us-east-1";
        FlagChecks.Require(
            Region.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'),
            "AWS_REGION is not the name of a region", "Write a name such as eu-west-1");
        if (Of("AWS_ACCESS_KEY_ID") is { } id && Of("AWS_SECRET_ACCESS_KEY") is { } secret)
        {
            _current = Checked(new ImmutableCredentials(id, secret, Of("AWS_SESSION_TOKEN")));
            return;
        }
        ImmutableCredentials key = ReadFile() ?? throw ChorusException.Usage(
            $"there is no key for the bucket, neither in the environment nor under [{_profile}] in {_path}",
            "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with AWS_SHARED_CREDENTIALS_FILE");
        _current = Checked(key);
        _reloadAtMs = Environment.TickCount64 + ReloadMs;
    }

    /// <summary>The region for which requests are signed.</summary>
    public string Region { get; }

    /// <summary>The key. A file is read again every few seconds, so that keys can be rotated.</summary>
    public override ImmutableCredentials GetCredentials()
    {
        if (Environment.TickCount64 < Volatile.Read(ref _reloadAtMs))
            return _current;
        Volatile.Write(ref _reloadAtMs, Environment.TickCount64 + ReloadMs);
        return _current = ReadFile() ?? _current;
    }

    // Such a key cannot be sent, and the failure would pass for an outage of the bucket.
    private static ImmutableCredentials Checked(ImmutableCredentials key)
    {
        FlagChecks.Require(
            $"{key.AccessKey}{key.Token}".All(letter => letter is >= ' ' and <= '~'),
            "the id or the session token of the bucket's key has a character that is not printable ASCII",
            "Copy it again, without typographic quotes or line breaks");
        return key;
    }

    private ImmutableCredentials? ReadFile()
    {
        try
        {
            return File.Exists(_path)
                && new SharedCredentialsFile(_path).TryGetProfile(_profile, out CredentialProfile profile)
                && profile.Options is { AccessKey.Length: > 0, SecretKey.Length: > 0 } key
                    ? new ImmutableCredentials(key.AccessKey, key.SecretKey, key.Token)
                    : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or InvalidDataException
            or AmazonClientException)
        {
            // The message of a syntax error may quote the secret.
            return null;
        }
    }
}
