using System.Text;
using Chorus.Common.Log;

namespace Chorus.Bucket;

/// <summary>
/// The file in a recording that names the last bucket to pass <see cref="BucketProbe"/>. It tells a bucket that has
/// begun to fail from a mistake in the flags.
/// </summary>
internal static class BucketMarker
{
    private const string Name = "bucket-address";

    public static bool IsIn(string folder, BucketAddress address)
    {
        try
        {
            return File.ReadAllText(Path.Combine(folder, Name)) == TextOf(address);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Returns false if the disk refuses. Uploads must go on then, because they make room on it.</summary>
    public static bool TryWrite(IStorage folder, BucketAddress address)
    {
        try
        {
            if (!IsIn(folder.Location, address))
                folder.Replace(Name, $"{Name}.tmp", Encoding.UTF8.GetBytes(TextOf(address)), isDraft: true);
            return true;
        }
        catch (Exception error) when (error is DiskFullException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    private static string TextOf(BucketAddress address) => $"{address}\n{address.Endpoint}\n";
}
