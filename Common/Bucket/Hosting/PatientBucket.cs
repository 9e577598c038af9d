using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// Repeats calls while a bucket cannot be reached, so that a short outage does not end a long download. Before the
/// first response it gives up at once, because the address is more likely wrong.
/// </summary>
/// <param name="bucket">The bucket.</param>
/// <param name="stop">Ends the pauses.</param>
internal sealed class PatientBucket(IBucket bucket, CancellationToken stop) : IBucket
{
    private const long PatienceMs = 60_000;
    private const int PauseMs = 500;

    private volatile bool _hasResponded;

    public string Location => bucket.Location;

    public void Put(string key, ReadOnlyMemory<byte> bytes) => Repeat(() => bucket.Put(key, bytes));

    public byte[]? Get(string key) => Repeat(() => bucket.Get(key));

    public bool TryRead(string key, Memory<byte> into) => Repeat(() => bucket.TryRead(key, into));

    public long? LengthOf(string key) => Repeat(() => bucket.LengthOf(key));

    public IEnumerable<ListedObject> List(string prefix, string? after = null) =>
        Repeat(() => bucket.List(prefix, after).ToList());

    public void Delete(string key) => Repeat(() => bucket.Delete(key));

    private void Repeat(Action call) => Repeat(() =>
    {
        call();
        return true;
    });

    private T Repeat<T>(Func<T> call)
    {
        long? untilMs = null;
        while (true)
        {
            try
            {
                T result = call();
                _hasResponded = true;
                return result;
            }
            catch (ChorusException error) when (error.Code == BucketErrors.UnreachableCode && _hasResponded)
            {
                untilMs ??= Environment.TickCount64 + PatienceMs;
                if (Environment.TickCount64 >= untilMs)
                    throw;
                stop.WaitHandle.WaitOne(PauseMs);
            }
        }
    }
}
