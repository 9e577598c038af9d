using System.Buffers.Binary;

namespace Chorus.Common.KeyValue;

/// <summary>The places of a table's entries in the order of their keys: a B+ tree that copies no key.</summary>
/// <remarks>
/// Each node covers the keys in <c>[Low, High)</c>, so all its keys begin with the common prefix of these two bounds.
/// A slot holds the next four bytes of its key (the head) and, in a leaf, the place. A search therefore reads a key
/// only where two heads are equal. A full node moves slots to a sibling before it splits, which keeps nodes about four
/// fifths full.
/// </remarks>
/// <param name="table">Has the keys.</param>
internal sealed class KvOrder(KvTable table)
{
    private const int Capacity = 128;
    private const int SlotsPerCacheLine = 8;
    private const int SlotsMin = Capacity * 3 / 8;

    // A sibling with more slots would take too few to be worth the move.
    private const int SiblingSlotsMax = Capacity * 3 / 4;

    // Leaves room, so that the next additions do not split the node again.
    private const int MergedSlotsMax = Capacity * 7 / 8;

    // The object, its array of slots, and the header of its lower bound.
    private const int LeafBytes = 64 + 24 + (Capacity * sizeof(ulong)) + 32;
    private const int ChildrenBytes = 24 + (Capacity * sizeof(long));

    private Node _root = new(isLeaf: true);

    /// <summary>Memory of the tree, in bytes.</summary>
    public long Bytes { get; private set; } = LeafBytes;

    /// <summary>Adds an entry whose key is not in the tree.</summary>
    public void Add(ReadOnlySpan<byte> key, int place)
    {
        if (_root.Count == Capacity)
        {
            var root = new Node(isLeaf: false);
            root.Insert(0, 0, _root);
            _root = root;
            Bytes += BytesOf(root);
        }
        Node node = _root;
        while (node.Children is { } children)
        {
            int at = CountUpTo(node, key) - 1;
            children[at].PrefetchSlots();
            if (children[at].Count == Capacity)
                MakeRoom(node, at);
            else
                node = children[at];
        }
        node.Insert(CountUpTo(node, key), node.HeadOf(key) | (uint)place, null);
    }

    /// <summary>Removes an entry. The table must still have its key.</summary>
    public void Remove(ReadOnlySpan<byte> key, int place)
    {
        Remove(_root, key, place);
        if (_root is { Count: 1, Children: { } children })
        {
            Bytes -= BytesOf(_root);
            _root = children[0];
        }
    }

    /// <summary>Returns a cursor before the first key that is greater than a key, or equal to it.</summary>
    /// <param name="key">Need not exist.</param>
    /// <param name="isInclusive">Whether an equal key counts.</param>
    public Cursor Seek(ReadOnlySpan<byte> key, bool isInclusive)
    {
        Node node = _root;
        while (node.Children is { } children)
            node = children[CountUpTo(node, key) - 1];
        int at = CountUpTo(node, key);
        return new Cursor(node, isInclusive && at > 0 && KeyAt(node, at - 1).SequenceEqual(key) ? at - 1 : at);
    }

    private static long BytesOf(Node node) => node.Children is null ? LeafBytes : LeafBytes + ChildrenBytes;

    private void Remove(Node node, ReadOnlySpan<byte> key, int place)
    {
        if (node.Children is not { } children)
        {
            node.RemoveAt(node.Slots.AsSpan(0, node.Count).IndexOf(node.HeadOf(key) | (uint)place));
            return;
        }
        int at = CountUpTo(node, key) - 1;
        Remove(children[at], key, place);
        if (children[at].Count >= SlotsMin)
            return;
        int left = Math.Max(0, at - 1);
        int count = children[left].Count + children[left + 1].Count;
        Redistribute(node, left, count <= MergedSlotsMax ? count : count / 2);
    }

    private ReadOnlySpan<byte> KeyAt(Node node, int at) =>
        node.Children is { } children ? children[at].Low : table.KeyAt((int)node.Slots[at]);

    // Slots whose key is less than or equal to a key in the node's range.
    private int CountUpTo(Node node, ReadOnlySpan<byte> key)
    {
        ulong[] slots = node.Slots;
        ulong head = node.HeadOf(key) >> 32;
        (int from, int until) = (0, node.Count);
        while (from < until)
        {
            int middle = (from + until) >>> 1;
            ulong other = slots[middle] >> 32;
            if (other == head ? KeyAt(node, middle).SequenceCompareTo(key) <= 0 : other < head)
                from = middle + 1;
            else
                until = middle;
        }
        return from;
    }

    // The parent has room for another child.
    private void MakeRoom(Node parent, int at)
    {
        Node[] children = parent.Children!;
        Node full = children[at];
        int left;
        if (at > 0 && children[at - 1].Count <= SiblingSlotsMax)
            left = at - 1;
        else if (at + 1 < parent.Count && children[at + 1].Count <= SiblingSlotsMax)
            left = at;
        else
        {
            var added = new Node(full.Children is null) { High = full.High, Skip = full.Skip, Next = full.Next };
            full.Next = added;
            parent.Insert(at + 1, 0, added);
            Bytes += BytesOf(added);
            left = at;
        }
        Redistribute(parent, left, (children[left].Count + children[left + 1].Count) / 2);
    }

    // Moves slots between two siblings until the left one has a given number. A right one that is empty then goes.
    private void Redistribute(Node parent, int at, int leftCount)
    {
        (Node left, Node right) = (parent.Children![at], parent.Children[at + 1]);
        int toLeft = leftCount - left.Count;
        int foreignToLeft = left.Skip == right.Skip ? 0 : toLeft;
        Shift(left.Slots, left.Count, right.Slots, right.Count, toLeft);
        if (left.Children is not null)
            Shift(left.Children, left.Count, right.Children!, right.Count, toLeft);
        left.Count += toLeft;
        right.Count -= toLeft;
        Bytes -= right.Low.Length;
        if (right.Count == 0)
        {
            (left.High, left.Next) = (right.High, right.Next);
            parent.RemoveAt(at + 1);
            Bytes -= BytesOf(right);
        }
        else
        {
            left.High = right.Low = right.Children is { } children ? children[0].Low : Separator(left, right);
            parent.Slots[at + 1] = parent.HeadOf(right.Low);
            Bytes += right.Low.Length;
            UpdateHeads(right, 0, -foreignToLeft);
        }
        UpdateHeads(left, left.Count - foreignToLeft, left.Count);
    }

    private static void Shift<T>(T[] left, int leftCount, T[] right, int rightCount, int toLeft)
    {
        int moved = Math.Abs(toLeft);
        if (toLeft > 0)
        {
            Array.Copy(right, 0, left, leftCount, moved);
            Array.Copy(right, moved, right, 0, rightCount - moved);
            Array.Clear(right, rightCount - moved, moved);
        }
        else
        {
            Array.Copy(right, 0, right, moved, rightCount);
            Array.Copy(left, leftCount - moved, right, 0, moved);
            Array.Clear(left, leftCount - moved, moved);
        }
    }

    // The shortest bound above the keys of the left leaf that does not exceed those of the right one.
    private byte[] Separator(Node left, Node right)
    {
        ReadOnlySpan<byte> first = KeyAt(right, 0);
        return first[..(first.CommonPrefixLength(KeyAt(left, left.Count - 1)) + 1)].ToArray();
    }

    // The slots in [from, until) came from a node with another Skip. A new head costs a read of its key, so Skip
    // changes only if it must, or if heads are equal.
    private void UpdateHeads(Node node, int from, int until)
    {
        int common = node.Low.AsSpan().CommonPrefixLength(node.High);
        if (common >= node.Skip)
        {
            ReadHeads(node, from, until);
            if (common == node.Skip || !HasEqualHeads(node))
                return;
        }
        node.Skip = common;
        ReadHeads(node, 0, node.Count);
    }

    private void ReadHeads(Node node, int from, int until)
    {
        for (int i = from; i < until; i++)
            node.Slots[i] = node.HeadOf(KeyAt(node, i)) | (uint)node.Slots[i];
    }

    private static bool HasEqualHeads(Node node)
    {
        for (int i = 1; i < node.Count; i++)
        {
            if (node.Slots[i] >> 32 == node.Slots[i - 1] >> 32)
                return true;
        }
        return false;
    }

    /// <summary>Goes through places in the order of their keys. Valid until the next change.</summary>
    /// <param name="leaf">Where it begins.</param>
    /// <param name="at">The first slot.</param>
    public struct Cursor(Node leaf, int at)
    {
        /// <summary>The next place; false after the last.</summary>
        public bool TryNext(out int place)
        {
            if (at == leaf.Count && leaf.Next is { } next)
                (leaf, at) = (next, 0);
            place = at < leaf.Count ? (int)leaf.Slots[at++] : -1;
            return place >= 0;
        }
    }

    /// <summary>A leaf or an inner node. The key of an inner node's slot is the lower bound of that child.</summary>
    internal sealed class Node(bool isLeaf)
    {
        // Pinned, so that the collector does not copy it from one generation to the next.
        public readonly ulong[] Slots = GC.AllocateArray<ulong>(Capacity, pinned: true);
        public readonly Node[]? Children = isLeaf ? null : new Node[Capacity];
        public byte[] Low = [];

        // Null: no upper bound.
        public byte[]? High;
        public Node? Next;
        public int Count;

        // Bytes of a key before its head; at most the common prefix of the bounds.
        public int Skip;

        /// <summary>The head of a key in this node's range, in the upper half of a slot.</summary>
        public ulong HeadOf(ReadOnlySpan<byte> key)
        {
            ReadOnlySpan<byte> rest = key[Skip..];
            if (rest.Length >= sizeof(uint))
                return (ulong)BinaryPrimitives.ReadUInt32BigEndian(rest) << 32;
            ulong head = 0;
            for (int i = 0; i < rest.Length; i++)
                head |= (ulong)rest[i] << (56 - (8 * i));
            return head;
        }

        /// <summary>Fetches all slots at once; a binary search would wait for one cache line after the other.</summary>
        public void PrefetchSlots()
        {
            for (int i = 0; i < Count; i += SlotsPerCacheLine)
                Prefetch.From(in Slots[i]);
        }

        public void Insert(int at, ulong slot, Node? child)
        {
            Slots.AsSpan(at, Count - at).CopyTo(Slots.AsSpan(at + 1));
            Slots[at] = slot;
            if (Children is not null)
            {
                Array.Copy(Children, at, Children, at + 1, Count - at);
                Children[at] = child!;
            }
            Count++;
        }

        public void RemoveAt(int at)
        {
            Count--;
            Slots.AsSpan(at + 1, Count - at).CopyTo(Slots.AsSpan(at));
            if (Children is not null)
            {
                Array.Copy(Children, at + 1, Children, at, Count - at);
                Array.Clear(Children, Count, 1);
            }
        }
    }
}
