namespace Chorus.Bucket;

/// <summary>Hides the latency of a bucket by making several calls at a time.</summary>
/// <param name="countMax">Calls that may run or wait for the caller; 1: they run on the caller's thread.</param>
internal sealed class ParallelCalls(int countMax)
{
    private const long BytesMax = 64 << 20;

    /// <summary>The results, in the order of the items. No call outlives the enumeration.</summary>
    /// <param name="items">Enumerated on the caller's thread.</param>
    /// <param name="bytesOf">The memory that the call for an item needs.</param>
    /// <param name="call">Blocks; runs on any thread.</param>
    public IEnumerable<(T Item, TResult Result)> Run<T, TResult>(
        IEnumerable<T> items, Func<T, long> bytesOf, Func<T, TResult> call) =>
        countMax == 1 ? items.Select(item => (item, call(item))) : RunOnThreads(items, bytesOf, call);

    private IEnumerable<(T Item, TResult Result)> RunOnThreads<T, TResult>(
        IEnumerable<T> items, Func<T, long> bytesOf, Func<T, TResult> call)
    {
        Queue<(T Item, Task<TResult> Call)> running = new();
        long bytes = 0;
        try
        {
            foreach (T item in items)
            {
                while (running.Count == countMax || (running.Count > 0 && bytes + bytesOf(item) > BytesMax))
                    yield return TakeOldest();
                bytes += bytesOf(item);
                // A blocked thread of the pool would hold up the I/O that it waits for.
                running.Enqueue((item, Task.Factory.StartNew(() => call(item), TaskCreationOptions.LongRunning)));
            }
            while (running.Count > 0)
                yield return TakeOldest();
        }
        finally
        {
            Task rest = Task.WhenAll(running.Select(one => one.Call));
            rest.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing).GetAwaiter().GetResult();
        }

        (T, TResult) TakeOldest()
        {
            (T item, Task<TResult> oldest) = running.Dequeue();
            bytes -= bytesOf(item);
            return (item, oldest.GetAwaiter().GetResult());
        }
    }
}
