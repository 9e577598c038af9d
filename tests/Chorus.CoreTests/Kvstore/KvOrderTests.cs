using System.Text;
using Chorus.Common.KeyValue;

namespace Chorus.Tests.Kvstore;

/// <summary>The order of keys, against a sorted set.</summary>
public sealed class KvOrderTests
{
    private static readonly Comparer<byte[]> ByBytes =
        Comparer<byte[]>.Create((one, other) => one.AsSpan().SequenceCompareTo(other));

    private readonly KvTable _table = new(1 << 20);

    public static TheoryData<string> Shapes => ["random", "ascending", "descending", "decimal", "streams", "zeros"];

    [Theory]
    [MemberData(nameof(Shapes))]
    public void Keys_stay_in_order_while_the_tree_grows_and_shrinks(string shape)
    {
        var random = new Random(shape.Length);
        var model = new SortedSet<byte[]>(ByBytes);
        List<byte[]> present = [];
        int made = 0;
        // 20,000 keys need three levels.
        foreach (int target in (int[])[20_000, 300, 5_000, 0, 200])
        {
            for (int step = 0; model.Count != target; step++)
            {
                if (model.Count == 0 || (random.Next(5) > 0) == (model.Count < target))
                {
                    byte[] key = KeyOf(shape, made++, random);
                    _table.FindOrAdd(key, 0, out bool isNew);
                    Assert.Equal(model.Add(key), isNew);
                    if (isNew)
                        present.Add(key);
                }
                else
                {
                    // The newest keys are often neighbours, so some nodes drain while their siblings stay full.
                    int at = random.Next(2) == 0 ? present.Count - 1 : random.Next(present.Count);
                    _table.Remove(_table.Find(present[at]));
                    model.Remove(present[at]);
                    present[at] = present[^1];
                    present.RemoveAt(present.Count - 1);
                }
                if (step % 101 == 0)
                    CheckSeek(model, KeyOf(shape, random.Next(made), random), random.Next(2) == 0);
            }
            Assert.True(model.SequenceEqual(KeysFrom([], isInclusive: true), SameBytes), $"at {target} keys");
            if (target == 0)
                Assert.Equal(new KvTable(1 << 20).OrderBytes, _table.OrderBytes);
        }
    }

    [Theory]
    [MemberData(nameof(Shapes))]
    public void The_order_takes_at_most_16_bytes_a_key(string shape)
    {
        var random = new Random(1);
        for (int i = 0; i < 30_000; i++)
            _table.FindOrAdd(KeyOf(shape, i, random), 0, out _);
        Assert.InRange((double)_table.OrderBytes / _table.Count, 8, 16);
    }

    [Fact]
    public void A_deferred_order_is_built_at_its_first_use_and_maintained_afterwards()
    {
        _table.DeferOrder();
        foreach (byte key in "cadb"u8)
            _table.FindOrAdd([key], 0, out _);
        _table.Remove(_table.Find("d"u8));
        Assert.Equal(0, _table.OrderBytes);
        Assert.Equal("abc"u8.ToArray(), KeysFrom([], true).SelectMany(key => key));
        _table.FindOrAdd("0"u8, 0, out _);
        Assert.Equal("0abc"u8.ToArray(), KeysFrom([], true).SelectMany(key => key));
    }

    private static EqualityComparer<byte[]> SameBytes { get; } =
        EqualityComparer<byte[]>.Create((one, other) => one.AsSpan().SequenceEqual(other));

    private static byte[] KeyOf(string shape, int number, Random random) => shape switch
    {
        "random" => [.. Enumerable.Range(0, 1 + random.Next(9)).Select(_ => (byte)random.Next(256))],
        "ascending" => Encoding.ASCII.GetBytes($"a/long/common/prefix/{number:D9}"),
        "descending" => Encoding.ASCII.GetBytes($"{999_999 - number}"),
        "decimal" => Encoding.ASCII.GetBytes($"{number}"),
        "streams" => Encoding.ASCII.GetBytes($"sensor/{number % 37}/reading/{number:D7}"),
        // Equal heads, and keys that differ only in trailing zeros.
        _ => [.. Enumerable.Range(0, 1 + random.Next(40)).Select(_ => (byte)(random.Next(4) == 0 ? 255 : 0))],
    };

    private void CheckSeek(SortedSet<byte[]> model, byte[] from, bool isInclusive)
    {
        byte[] end = [.. Enumerable.Repeat((byte)255, 50)];
        IEnumerable<byte[]> expected = model.GetViewBetween(isInclusive ? from : [.. from, 0], end);
        Assert.True(
            expected.Take(3).SequenceEqual(KeysFrom(from, isInclusive).Take(3), SameBytes), Convert.ToHexString(from));
    }

    private IEnumerable<byte[]> KeysFrom(byte[] from, bool isInclusive)
    {
        KvOrder.Cursor cursor = _table.Order.Seek(from, isInclusive);
        while (cursor.TryNext(out int place))
            yield return _table.KeyAt(place).ToArray();
    }
}
