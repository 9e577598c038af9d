using System.Net;
using System.Runtime.InteropServices;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// A bucket at a server that speaks S3. It uses only the plain requests, which all such servers have.
/// </summary>
internal sealed partial class S3Bucket : IBucket, IDisposable
{
    private const int ObjectBytesMax = 1 << 30;

    // The end of a body may wait in the kernel's buffers, where its progress cannot be seen.
    private const int BufferedBytesMax = 4 << 20;
    private const int BufferedBytesPerSecondMin = 32 << 10;
    private const int RetriesMax = 2;
    private const int ServerTextLengthMax = 200;

    private readonly BucketAddress _address;
    private readonly BucketCredentials _credentials;
    private readonly AmazonS3Client _client;
    private readonly CancellationToken _stop;
    private long _requestsTotal;
    private long _errorsTotal;

    /// <summary>Sends nothing yet.</summary>
    /// <param name="address">The bucket.</param>
    /// <param name="credentials">Sign the requests.</param>
    /// <param name="stop">Ends all calls with an <see cref="OperationCanceledException"/>.</param>
    public S3Bucket(BucketAddress address, BucketCredentials credentials, CancellationToken stop)
    {
        _address = address;
        _credentials = credentials;
        _stop = stop;
        // Some servers store the library's default, a body in chunks with a trailing checksum, with its framing.
        var config = new AmazonS3Config
        {
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
            DefaultConfigurationMode = DefaultConfigurationMode.Standard,
            IgnoreConfiguredEndpointUrls = true,
            MaxErrorRetry = RetriesMax,
            ThrottleRetries = false,
            ForcePathStyle = address.IsInPath ?? address.Endpoint is not null,
        };
        if (address.Endpoint is { } endpoint)
        {
            config.ServiceURL = endpoint.AbsoluteUri;
            config.AuthenticationRegion = credentials.Region;
        }
        else
        {
            config.RegionEndpoint = RegionEndpoint.GetBySystemName(credentials.Region);
        }
        _client = new AmazonS3Client(credentials, config);
    }

    public string Location => _address.ToString();

    /// <summary>How long a request may make no progress. A large put gets up to two minutes more.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>Calls so far.</summary>
    public long RequestsTotal => Volatile.Read(ref _requestsTotal);

    /// <summary>Those of them that have failed.</summary>
    public long ErrorsTotal => Volatile.Read(ref _errorsTotal);

    public void Put(string key, ReadOnlyMemory<byte> bytes) => Call("write", deadline =>
    {
        TimeSpan patience =
            Patience + TimeSpan.FromSeconds(Math.Min(bytes.Length, BufferedBytesMax) / BufferedBytesPerSecondMin);
        deadline.CancelAfter(patience);
        ArraySegment<byte> array = MemoryMarshal.TryGetArray(bytes, out ArraySegment<byte> own) ? own : bytes.ToArray();
        var request = new PutObjectRequest
        {
            BucketName = _address.Name,
            Key = _address.Prefix + key,
            InputStream = new WatchedBody(array, () => deadline.CancelAfter(patience)),
            MD5Digest = Convert.ToBase64String(MD5.HashData(bytes.Span)),
            UseChunkEncoding = false,
            // TLS and the MD5 protect the body; without TLS, the signature has to.
            DisablePayloadSigning = _address.Endpoint is null or { Scheme: "https" },
        };
        if (_address.Encryption is { } encryption)
        {
            request.ServerSideEncryptionMethod = encryption.Method;
            request.ServerSideEncryptionKeyManagementServiceKeyId = encryption.KeyId;
        }
        return _client.PutObjectAsync(request, deadline.Token);
    });

    public byte[]? Get(string key)
    {
        byte[] bytes = [];
        return TryRead(key, "0-", length => bytes = GC.AllocateUninitializedArray<byte>(length)) ? bytes : null;
    }

    public bool TryRead(string key, Memory<byte> into) => TryRead(key, "0-", _ => into);

    public bool TryReadRange(string key, int position, Memory<byte> into) =>
        TryRead(key, $"{position}-{position + into.Length - 1}", _ => into);

    public long? LengthOf(string key) => Call<long?>("read", async deadline =>
    {
        try
        {
            GetObjectMetadataResponse response = await _client
                .GetObjectMetadataAsync(_address.Name, _address.Prefix + key, deadline.Token).ConfigureAwait(false);
            bool isArchived = IsArchiveClass(response.StorageClass) && response.RestoreExpiration is null;
            return isArchived || response.ArchiveStatus is not null ? ListedObject.Unreadable : response.ContentLength;
        }
        catch (AmazonS3Exception error) when (error.StatusCode == HttpStatusCode.NotFound)
        {
            return null;
        }
    });

    public IEnumerable<ListedObject> List(string prefix, string? after = null)
    {
        var request = new ListObjectsV2Request
        {
            BucketName = _address.Name,
            Prefix = _address.Prefix + prefix,
            StartAfter = after is null ? null : _address.Prefix + after,
        };
        while (true)
        {
            ListObjectsV2Response page = Call("list", deadline => _client.ListObjectsV2Async(request, deadline.Token));
            // Only on request does a listing say which of them were thawed, and not every server knows that request.
            if (request.OptionalObjectAttributes is null && page.S3Objects?.Exists(IsArchived) == true)
            {
                request.OptionalObjectAttributes = ["RestoreStatus"];
                continue;
            }
            foreach (S3Object listed in page.S3Objects ?? [])
            {
                long bytes = IsArchived(listed) ? ListedObject.Unreadable : listed.Size ?? 0;
                if (listed.Key?.StartsWith(request.Prefix, StringComparison.Ordinal) == true)
                    yield return new ListedObject(listed.Key[_address.Prefix.Length..], bytes);
            }
            if (page.IsTruncated != true)
                yield break;
            if (page.NextContinuationToken is not { Length: > 0 } token || token == request.ContinuationToken)
                throw BucketErrors.Corrupts(Location, "a listing cannot be continued");
            request.ContinuationToken = token;
        }
    }

    public void Delete(string key) => Call("delete", async deadline =>
    {
        try
        {
            await _client.DeleteObjectAsync(_address.Name, _address.Prefix + key, deadline.Token).ConfigureAwait(false);
        }
        catch (AmazonS3Exception error) when (error.ErrorCode == "NoSuchKey")
        {
            // Google's storage says so where Amazon's reports a success.
        }
        return true;
    });

    public void Dispose() => _client.Dispose();

    private static bool IsArchiveClass(S3StorageClass? kind) => kind?.Value is "GLACIER" or "DEEP_ARCHIVE";

    private static bool IsArchived(S3Object listed) =>
        IsArchiveClass(listed.StorageClass) && listed.RestoreStatus?.RestoreExpiryDate is null;

    private bool TryRead(string key, string range, Func<int, Memory<byte>> bufferFor) => Call("read", async deadline =>
    {
        // Without a range, the library checks the body with an MD5 of its own, which is the slowest part of a download.
        var request = new GetObjectRequest
        {
            BucketName = _address.Name,
            Key = _address.Prefix + key,
            ByteRange = new ByteRange($"bytes={range}"),
        };
        try
        {
            using GetObjectResponse response =
                await _client.GetObjectAsync(request, deadline.Token).ConfigureAwait(false);
            if (response.ContentLength is < 0 or > ObjectBytesMax)
                throw new IOException($"the server has announced an object of {response.ContentLength} bytes");
            Memory<byte> into = bufferFor((int)response.ContentLength);
            if (into.Length != response.ContentLength)
                return false;
            await ReadBodyAsync(response.ResponseStream, into, deadline).ConfigureAwait(false);
            return true;
        }
        catch (AmazonS3Exception error) when (error.StatusCode == HttpStatusCode.RequestedRangeNotSatisfiable)
        {
            // The object is empty, or ends before the range.
            return bufferFor(0).IsEmpty;
        }
        catch (AmazonS3Exception error) when (error.ErrorCode is "NoSuchKey" or "InvalidObjectState")
        {
            return false;
        }
    });

    // The library's own time-out does not end a body that stalls.
    private async Task ReadBodyAsync(Stream body, Memory<byte> into, CancellationTokenSource deadline)
    {
        while (!into.IsEmpty)
        {
            deadline.CancelAfter(Patience);
            int read = await body.ReadAsync(into, deadline.Token).ConfigureAwait(false);
            if (read == 0)
                throw new IOException("the connection was closed in the middle of an object");
            into = into[read..];
        }
    }

    private T Call<T>(string action, Func<CancellationTokenSource, Task<T>> request)
    {
        _stop.ThrowIfCancellationRequested();
        Interlocked.Increment(ref _requestsTotal);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(_stop);
        deadline.CancelAfter(Patience);
        try
        {
            _credentials.Prepare(deadline.Token);
            return request(deadline).GetAwaiter().GetResult();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            _stop.ThrowIfCancellationRequested();
            Interlocked.Increment(ref _errorsTotal);
            if (error is ChorusException)
                throw;
            throw deadline.IsCancellationRequested
                ? BucketErrors.Unreachable(Location, "the server did not respond in time")
                : Explain(error, action);
        }
    }

    // The server's own message is left out where it may quote the key or the signature.
    private ChorusException Explain(Exception error, string action)
    {
        if (IsTlsFailure(error))
        {
            return BucketErrors.Unreachable(
                Location, Printable(error.GetBaseException().Message),
                "Check that -bucket-endpoint speaks TLS under that name, and name a private authority's certificate in "
                    + "AWS_CA_BUNDLE");
        }
        if (error is not AmazonServiceException { StatusCode: not 0 } response)
            return BucketErrors.Unreachable(Location, Printable(error.GetBaseException().Message));
        int status = (int)response.StatusCode;
        string code = Printable(response.ErrorCode ?? $"status {status}");
        return response.ErrorCode switch
        {
            "NoSuchBucket" => Refused(
                $"the bucket {_address.Name} does not exist", "Create it, or correct its name or -bucket-endpoint"),
            "InvalidAccessKeyId" or "SignatureDoesNotMatch" or "ExpiredToken" or "InvalidToken" => Refused(
                $"the server of {Location} does not accept the key ({code})",
                "Check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the credentials file"),
            "PermanentRedirect" or "AuthorizationHeaderMalformed" or "IllegalLocationConstraintException" => Refused(
                $"{Location} is in another region ({code})", RegionCure(response)),
            "RequestTimeTooSkewed" => Refused(
                $"the clock of this machine differs too much from that of {Location}", "Set the clock"),
            _ when status is 401 or 403 => Refused(
                $"the key may not {action} objects in {Location} ({code})",
                "Check the key, and allow it ListBucket, GetObject, PutObject and DeleteObject there"
                    + (action == "write" ? ". If a policy demands encryption, add -bucket-sse" : "")),
            _ when status is >= 500 or 408 or 429 || response.ErrorCode == "RequestTimeout" =>
                BucketErrors.Unreachable(Location, $"the server has failed ({code})"),
            _ => Refused(
                $"the server of {Location} refuses to {action} objects ({code})",
                "Check that -bucket-endpoint names an S3 server, and look into its log"),
        };
    }

    private static string RegionCure(AmazonServiceException response)
    {
        Match named = RightRegion().Match($"{response.Message} {(response as AmazonS3Exception)?.ResponseBody}");
        return named.Success ? $"Set AWS_REGION={named.Groups[1].Value}" : "Name it in AWS_REGION";
    }

    [GeneratedRegex(@"(?:expecting '|<Region>|<Endpoint>[^<]*s3[.-](?!amazonaws))([a-z0-9-]{1,40})")]
    private static partial Regex RightRegion();

    private static bool IsTlsFailure(Exception? error) =>
        error is not null && (error is AuthenticationException || IsTlsFailure(error.InnerException));

    private static ChorusException Refused(string message, string cure) =>
        ChorusException.Failed("bucket_refused", message, cure);

    /// <summary>The beginning of a server's text, without control characters.</summary>
    public static string Printable(string text) =>
        string.Concat(text.Take(ServerTextLengthMax).Select(letter => char.IsControl(letter) ? ' ' : letter));

    // The other reads of a class that derives from MemoryStream end in this one.
    private sealed class WatchedBody(ArraySegment<byte> bytes, Action progress)
        : MemoryStream(bytes.Array!, bytes.Offset, bytes.Count, writable: false)
    {
        public override int Read(byte[] buffer, int offset, int count)
        {
            progress();
            return base.Read(buffer, offset, count);
        }
    }
}
