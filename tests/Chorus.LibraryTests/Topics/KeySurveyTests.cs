using System.Buffers.Binary;
using System.Security.Cryptography;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

public sealed class KeySurveyTests
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 7)]
    [InlineData(3, 64)]
    [InlineData(4, 10_000)]
    public void However_few_keys_fit_it_keeps_the_newest_message_of_each(int seed, int keysMax)
    {
        const int TombstonesUntil = 300;
        var random = new Random(seed);
        TopicMessage[] messages = [.. Enumerable.Range(0, 500).Select(_ => RandomMessage(random))];
        var survey = new KeySurvey(keysMax, TombstonesUntil);

        do
        {
            foreach ((int number, TopicMessage message) in messages.Index())
                survey.Add(number, (ulong)number, message.ToByteArray());
        }
        while (survey.EndRound());

        bool Stays(int at) => !messages[at].HasKey
            || ((messages[at].HasValue || at >= TombstonesUntil)
                && !messages.Skip(at + 1).Any(later => later.HasKey && later.Key == messages[at].Key));
        int[] expected = [.. Enumerable.Range(0, messages.Length).Where(Stays)];
        Assert.Equal(expected, Enumerable.Range(0, messages.Length).Where(at => !survey.IsRemoved(at)));
        Assert.Equal(expected, Enumerable.Range(0, messages.Length).Select(at => (int)survey.NextKept(at)).Distinct());
        Assert.Equal(expected.Sum(at => messages[at].CalculateSize()), survey.KeptBytes);
    }

    [Theory]
    [InlineData(4)]
    [InlineData(64)]
    public void Hashes_that_lie_close_together_do_not_multiply_the_rounds(int keysMax)
    {
        // Ten zero bits at the start put them all into the first thousandth of the range.
        ByteString[] keys = [.. Enumerable.Range(0, int.MaxValue)
            .Select(BitConverter.GetBytes)
            .Where(key => BinaryPrimitives.ReadUInt16BigEndian(SHA256.HashData(key)) < 64)
            .Take(keysMax + 1)
            .Select(key => ByteString.CopyFrom(key))];
        byte[][] messages = [.. keys.Concat(keys)
            .Select(key => new TopicMessage { Key = key, Value = ByteString.Empty }.ToByteArray())];
        var survey = new KeySurvey(keysMax, tombstonesUntil: 0);

        int rounds = 0;
        do
        {
            rounds++;
            foreach ((int number, byte[] message) in messages.Index())
                survey.Add(number, (ulong)number, message);
        }
        while (survey.EndRound());

        Assert.Equal(2, rounds);
        Assert.All(Enumerable.Range(0, messages.Length), at => Assert.Equal(at < keys.Length, survey.IsRemoved(at)));
    }

    private static TopicMessage RandomMessage(Random random)
    {
        var message = new TopicMessage();
        if (random.Next(20) > 0)
            message.Key = ByteString.CopyFrom(new byte[random.Next(100)]);
        if (random.Next(4) > 0)
            message.Value = ByteString.CopyFrom(new byte[random.Next(3)]);
        return message;
    }
}
