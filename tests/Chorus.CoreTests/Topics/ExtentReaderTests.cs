using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>The simulator has only short batches, which are not read straight into their page.</summary>
public sealed class ExtentReaderTests
{
    private const int Batches = 24;

    private static readonly ExtentKey Key = new(Files: 7, Partition: 1, First: 0);

    private readonly MemoryStorage _storage = new();
    private readonly List<ByteString> _batches = [];
    private readonly List<int> _positions = [0];

    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 100_000)]
    [InlineData(3, 1 << 20)]
    public void Pages_have_every_batch_once_from_any_offset(int seed, uint pageBytes)
    {
        Write(new Random(seed));
        for (int from = 0; from < Batches; from += 5)
            Assert.True(_batches[from..].SequenceEqual(Read(from, pageBytes, expectsDamage: false)));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_damaged_batch_is_never_served_and_never_skipped(int seed)
    {
        var random = new Random(seed);
        Write(random);
        for (int damaged = 0; damaged < Batches; damaged++)
        {
            // The third byte of its length, any byte of its header, and any of the batch.
            int start = _positions[damaged];
            int[] positions =
                [start + 6, start + random.Next(BatchFrame.HeaderBytes), random.Next(start, _positions[damaged + 1])];
            foreach (int position in positions)
            {
                Flip(position);
                Assert.True(_batches[..damaged].SequenceEqual(Read(from: 0, pageBytes: 300_000, expectsDamage: true)));
                Flip(position);
            }
        }
    }

    [Fact]
    public void A_file_that_ends_within_a_batch_is_damaged_from_that_batch_on()
    {
        Write(new Random(1));
        using IStorageFile file = _storage.Open(Key.FileName, writable: true);
        for (int cut = Batches - 1; cut >= 0; cut--)
        {
            file.SetLength(_positions[cut + 1] - 1);
            Assert.True(_batches[..cut].SequenceEqual(Read(from: 0, pageBytes: 1 << 20, expectsDamage: true)));
        }
    }

    private void Write(Random random)
    {
        using IStorageFile file = _storage.Create(Key.FileName);
        byte[] header = new byte[BatchFrame.HeaderBytes];
        foreach (int length in random.GetItems([1, 120, 16_370, 60_000, 66_000, 200_000], Batches))
        {
            byte[] value = new byte[length];
            random.NextBytes(value);
            var message = new TopicMessage { Value = ByteString.CopyFrom(value) };
            ByteString batch = new TopicMessages { Messages = { message } }.ToByteString();
            BatchFrame.WriteHeader(header, Key, (ulong)_batches.Count, count: 1, timeMicros: 5_000, batch.Span);
            file.Write(_positions[^1], [.. header, .. batch.Span]);
            _batches.Add(batch);
            _positions.Add((int)file.Length);
        }
    }

    private void Flip(int position)
    {
        using IStorageFile file = _storage.Open(Key.FileName, writable: true);
        byte[] one = new byte[1];
        file.Read(position, one);
        file.Write(position, [(byte)(one[0] ^ 0x10)]);
    }

    private List<ByteString> Read(int from, uint pageBytes, bool expectsDamage)
    {
        var reader = new ExtentReader(_storage);
        var page = new PageBuilder { Next = (ulong)from };
        List<ByteString> served = [];
        bool isSound = true;
        for (int pages = 0; pages < Batches && isSound && page.Next < Batches; pages++)
        {
            page.Begin(new TopicFetch { Offset = page.Next, BytesMax = pageBytes });
            isSound = reader.TryFill(Key, _positions[^1], page);
            served.AddRange(TopicPage.Parser.ParseFrom(page.Finish(new())).Batches.Select(batch => batch.Messages));
        }
        Assert.Equal(expectsDamage, !isSound);
        Assert.Equal((ulong)(from + served.Count), page.Next);
        return served;
    }
}
