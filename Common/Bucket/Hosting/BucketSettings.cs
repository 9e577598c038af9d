using Chorus.Common.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.Bucket;

/// <summary>All that a Logger is told about its bucket.</summary>
internal sealed record BucketSettings(BucketAddress Address, BucketCredentials Credentials, UploadOptions Upload)
{
    private static readonly TimeSpan ProbePatience = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Tries the bucket. One that cannot be reached is tried again later, because the Logger must record meanwhile.
    /// </summary>
    /// <returns>Makes the copy of each cluster.</returns>
    /// <exception cref="ChorusException">The server refuses, or corrupts objects.</exception>
    public Func<RemoteCopySource, IRemoteCopy> Open(ILogger logger, CancellationToken stop)
    {
        bool isProbed = false;
        try
        {
            using var root = new S3Bucket(Address, Credentials, stop) { Patience = ProbePatience };
            BucketProbe.Run(root, needsDelete: Upload.KeepMicros is not null);
            isProbed = true;
        }
        catch (ChorusException error) when (error.Code == BucketErrors.UnreachableCode)
        {
            logger.StartsWithoutBucket(Failures.Sentences(error));
        }
        return source => new BucketCopy(source, this, isProbed, logger);
    }
}
