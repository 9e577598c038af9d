using Chorus.Common.Log;

namespace Chorus.Logger;

/// <summary>Finds the folder of one cluster's record.</summary>
/// <remarks>
/// A single <c>-logfolder</c> is a base folder, and several are the folders themselves. Adding or dropping a cluster
/// therefore changes what a value means, so an existing record is looked for in both places.
/// </remarks>
internal static class RecordFolder
{
    /// <summary>The folder that holds the record, or else the one that the form of the flag means.</summary>
    /// <param name="value">The value of <c>-logfolder</c> for this cluster.</param>
    /// <param name="id">Name of the observer.</param>
    /// <param name="isBase">Whether the flag has a single value.</param>
    public static string Find(string value, string id, bool isBase)
    {
        string below = Path.Combine(value, id);
        (string meant, string other) = isBase ? (below, value) : (value, below);
        return !HasJoined(meant, id) && HasJoined(other, id) ? other : meant;
    }

    private static bool HasJoined(string folder, string id)
    {
        try
        {
            string path = Path.Combine(folder, NodeDirectory.IdentityName);
            return new FileInfo(path) is { Exists: true, Length: <= NodeDirectory.IdentityBytesMax }
                && NodeIdentity.TryDecode(File.ReadAllText(path), out NodeIdentity? identity, out _)
                && identity.IsObserver && identity.NodeId == id && identity.ClusterId != Guid.Empty;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentException)
        {
            // Opening the folder reports it.
            return false;
        }
    }
}
