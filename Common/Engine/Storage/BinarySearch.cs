namespace Chorus.Common.Log;

/// <summary>Searches sorted lists. The state is passed so that no call allocates a closure.</summary>
internal static class BinarySearch
{
    /// <summary>The number of items that meet a condition which, once false, stays false for later ones.</summary>
    public static int CountWhile<T, TState>(this IReadOnlyList<T> items, TState state, Func<T, TState, bool> condition)
    {
        (int low, int high) = (0, items.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = condition(items[middle], state) ? (middle + 1, high) : (low, middle);
        }
        return low;
    }

    /// <summary>The position of the last item that begins at or before a number; 0 if none does.</summary>
    public static int FindFloor<T>(this IReadOnlyList<T> items, ulong number, Func<T, ulong> first) =>
        Math.Max(0, items.CountWhile((number, first), static (item, state) => state.first(item) <= state.number) - 1);
}
