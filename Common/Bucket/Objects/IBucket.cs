using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// An object store. Thread-safe; every call blocks, ends within a deadline, and may throw a
/// <see cref="ChorusException"/> of <see cref="BucketErrors"/>.
/// </summary>
internal interface IBucket
{
    /// <summary>Where it is, for people; ends with a slash.</summary>
    string Location { get; }

    /// <summary>Stores an object. One that has failed may still be stored, also much later.</summary>
    void Put(string key, ReadOnlyMemory<byte> bytes);

    /// <summary>Reads an object; null if there is none. The caller verifies it.</summary>
    byte[]? Get(string key);

    /// <summary>Reads an object into a buffer; false if there is none, or it has another length.</summary>
    bool TryRead(string key, Memory<byte> into) =>
        Get(key) is { } bytes && bytes.Length == into.Length && bytes.AsMemory().TryCopyTo(into);

    /// <summary>Reads a part of an object; false if the server sends another length. The caller verifies it.</summary>
    bool TryReadRange(string key, int position, Memory<byte> into) =>
        Get(key) is { } bytes && bytes.Length - position >= into.Length
        && bytes.AsMemory(position, into.Length).TryCopyTo(into);

    /// <summary>The length of an object; null if there is none.</summary>
    long? LengthOf(string key);

    /// <summary>Lists objects in any order. Those that are stored or deleted meanwhile may be listed or not.</summary>
    /// <param name="prefix">How their keys begin.</param>
    /// <param name="after">A key up to which they may be left out; null: none.</param>
    IEnumerable<ListedObject> List(string prefix, string? after = null);

    /// <summary>Deletes an object, if it exists.</summary>
    void Delete(string key);
}

/// <summary>An object in a listing.</summary>
internal readonly record struct ListedObject(string Key, long Bytes)
{
    /// <summary>The length of an object that is in an archive class, or is known to be damaged.</summary>
    public const long Unreadable = -1;
}

/// <summary>The failures of a bucket that callers tell apart.</summary>
internal static class BucketErrors
{
    /// <summary>The server did not respond in time, or failed. Another attempt may succeed.</summary>
    public const string UnreachableCode = "bucket_unreachable";

    /// <summary>The bucket holds another history of the cluster.</summary>
    public const string OtherHistoryCode = "bucket_other_history";

    /// <summary>An object is missing, or is not what its name says.</summary>
    public const string DamagedCode = "bucket_damaged";

    /// <summary>The server changes objects, or lists them wrongly.</summary>
    public const string CorruptsCode = "bucket_corrupts";

    /// <summary>What is wrong with an object whose listed length is not that in its key.</summary>
    public const string WrongLength = "has the wrong length, or is in an archive class such as Glacier";

    public static ChorusException Unreachable(string location, string why, string? cure = null) => new(
        ExitCodes.Unreachable, UnreachableCode, $"{location} cannot be reached: {why.TrimEnd('.')}",
        cure ?? "Check -bucket-endpoint, the network and the server");

    public static ChorusException Corrupts(string location, string what) => ChorusException.Failed(
        CorruptsCode, $"{location} does not keep what is written to it: {what}", "Use another server");

    public static ChorusException OtherHistory(string location, ulong index) => ChorusException.Failed(
        OtherHistoryCode,
        $"{location} holds another history of this cluster, which differs at or before index {index}: the cluster "
            + "was set back to an earlier state",
        "Give the Logger another prefix in -bucket, and move this recording's folder out of its -logfolder. The old "
            + "prefix can still be restored");

    public static ChorusException AbandonedArchive(ulong index) => ChorusException.Failed(
        OtherHistoryCode,
        $"the Logger's folder has messages that the cluster does not have at index {index}: the cluster was set back "
            + "to an earlier state",
        "Give the Logger another prefix in -bucket, and move this recording's folder out of its -logfolder. Keep that "
            + "folder, which may have the only copy of those messages");

    public static ChorusException Damaged(string location, string key, string what) => new(
        ExitCodes.Corruption, DamagedCode, $"{location}{key} {what}",
        "Logger verify -deep shows which times can still be restored");
}
