using System.Buffers;
using System.Globalization;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Testing;

/// <summary>
/// Detects nondeterminism in a unit test: applies the same commands twice, at different real times and in different
/// cultures, and compares responses and snapshots; then repeats that across a snapshot and a restore.
/// </summary>
/// <remarks>
/// It cannot find what differs only from process to process, such as the hash code of a string, and with it the order
/// of an <c>ImmutableDictionary</c> or a <c>ConcurrentDictionary</c>. Use sorted collections where the order matters.
/// </remarks>
public static class StateMachineCheck
{
    private const int RestoresMax = 8;
    private const long FirstMicros = 1_750_000_000_000_000;
    private const long StepMicros = 1_000_000;

    /// <summary>Checks a state machine with the types of its commands.</summary>
    /// <param name="make">Creates a new state machine in its initial state on each call.</param>
    /// <param name="commands">Commands in their order; in the log they are one second apart.</param>
    /// <param name="queries">Queries to run after a snapshot and at the end; null: none.</param>
    /// <exception cref="NotDeterministicException">
    /// Two replicas would differ; the message says where, and gives likely causes.
    /// </exception>
    public static void IsDeterministic<TCommand, TQuery, TAnswer>(
        Func<StateMachine<TCommand, TQuery, TAnswer>> make, IEnumerable<TCommand> commands,
        IEnumerable<TQuery>? queries = null)
    {
        IStateSerializer serializer = make().Serializer;
        IsDeterministic(
            make, [.. commands.Select(command => StateBytes.WriteRequest(serializer, command))],
            [.. (queries ?? []).Select(query => StateBytes.WriteRequest(serializer, query))]);
    }

    /// <summary>Checks any state machine.</summary>
    /// <param name="make">Creates a new state machine in its initial state on each call.</param>
    /// <param name="commands">Commands in their order, as bytes; in the log they are one second apart.</param>
    /// <param name="queries">Queries to run after a snapshot and at the end.</param>
    /// <exception cref="NotDeterministicException">
    /// Two replicas would differ; the message says where, and gives likely causes.
    /// </exception>
    public static void IsDeterministic(
        Func<IStateMachine> make, IReadOnlyList<byte[]> commands, IReadOnlyList<byte[]> queries)
    {
        var first = new Run(make(), queries);
        byte[][] answers = [.. commands.Select(first.Apply)];
        CheckComparers(first.Machine, "");
        CultureInfo culture = CultureInfo.CurrentCulture;
        try
        {
            CultureInfo.CurrentCulture = OtherCulture();
            var second = new Run(make(), queries);
            for (int i = 0; i < commands.Count; i++)
                Expect(answers[i], second.Apply(commands[i]), $"command {i + 1}, {TextOf(commands[i])},", Causes);
            first.ExpectSameAnswers(second, "behind the last command", Causes);
            if (!first.Save().AsSpan().SequenceEqual(second.Save()))
                throw Differs("the same commands lead to different snapshots", Causes);
        }
        finally
        {
            CultureInfo.CurrentCulture = culture;
        }
        int step = Math.Max(1, commands.Count / RestoresMax);
        for (int at = step; at <= commands.Count; at += step)
            CheckRestore(make, commands, queries, answers, at);
    }

    private const string Causes =
        "Does it use the clock, random numbers, a new Guid, files, the culture, or something static? "
            + "Use the entry's Time and Index, and what the command brings";

    private static void CheckRestore(
        Func<IStateMachine> make, IReadOnlyList<byte[]> commands, IReadOnlyList<byte[]> queries, byte[][] answers,
        int restoredAt)
    {
        var before = new Run(make(), queries);
        foreach (byte[] command in commands.Take(restoredAt))
            before.Apply(command);
        using IStateSnapshot? snapshot = before.Machine.BeginSnapshot();
        if (snapshot is null)
            return;
        List<byte[]> pieces = PiecesOf(snapshot);
        var after = new Run(make(), queries) { Applied = restoredAt };
        after.Machine.Restore(
            new LogIndex((ulong)restoredAt), new SnapshotRestore(new Pieces(pieces, snapshot.Digest)));
        const string Forgotten = "Does WriteSnapshot leave something out, or ReadSnapshot?";
        string place = $"once the state of command {restoredAt} was restored from its snapshot";
        // Equal dictionaries may write their entries in another order, and that is no difference.
        if (!before.Save().Order().SequenceEqual(after.Save().Order()))
            throw Differs($"a snapshot written {place} is another one", Forgotten);
        CheckComparers(after.Machine, " after ReadSnapshot");
        before.ExpectSameAnswers(after, place, Forgotten);
        for (int i = restoredAt; i < commands.Count; i++)
        {
            if (!after.Apply(commands[i]).AsSpan().SequenceEqual(answers[i]))
                throw Differs($"command {i + 1}, {TextOf(commands[i])}, is answered differently {place}", Forgotten);
        }
    }

    private static void CheckComparers(IStateMachine machine, string when)
    {
        if (CultureOrderSearch.Find(machine) is { } finding)
        {
            throw Differs(
                $"{finding}{when}, and other machines may order or merge them differently",
                "Create the collection with StringComparer.Ordinal, in ReadSnapshot too");
        }
    }

    private static List<byte[]> PiecesOf(IStateSnapshot snapshot)
    {
        List<byte[]> pieces = [];
        var piece = new ArrayBufferWriter<byte>();
        while (snapshot.TryWrite(piece, 64 << 10))
        {
            pieces.Add(piece.WrittenSpan.ToArray());
            piece.ResetWrittenCount();
        }
        return pieces;
    }

    private static void Expect(byte[] one, byte[] other, string what, string why)
    {
        if (!one.AsSpan().SequenceEqual(other))
            throw Differs($"{what} is answered {TextOf(one)}, and {TextOf(other)} on another replica", why);
    }

    private static NotDeterministicException Differs(string what, string why) => new($"{what}. {why}");

    private static string TextOf(byte[] bytes) => Encoding.UTF8.GetString(bytes.AsSpan(0, Math.Min(bytes.Length, 200)));

    // Turkish has its own upper case of i. The formats are set by hand, for programs that run without cultures.
    private static CultureInfo OtherCulture()
    {
        var culture = (CultureInfo)(Array.Find(
            CultureInfo.GetCultures(CultureTypes.SpecificCultures), known => known.Name == "tr-TR")
            ?? CultureInfo.InvariantCulture).Clone();
        culture.NumberFormat.NumberDecimalSeparator = ",";
        culture.NumberFormat.NegativeSign = "~";
        culture.DateTimeFormat.ShortDatePattern = "dd.MM.yyyy";
        culture.DateTimeFormat.LongDatePattern = "dd.MM.yyyy";
        return culture;
    }

    private sealed class Run(IStateMachine machine, IReadOnlyList<byte[]> queries)
    {
        public IStateMachine Machine => machine;

        public int Applied { get; set; }

        public byte[] Apply(byte[] command)
        {
            if (machine.Validate(command, out string message) != Code.Ok)
                throw new ArgumentException($"command {Applied + 1} is none: {message}");
            var answer = new ArrayBufferWriter<byte>();
            Applied++;
            Code code = machine.Apply(
                new LogIndex((ulong)Applied), FirstMicros + (Applied * StepMicros), command, answer);
            return [(byte)('0' + (int)code), (byte)' ', .. answer.WrittenSpan];
        }

        public byte[] Save()
        {
            using IStateSnapshot? snapshot = machine.BeginSnapshot();
            return snapshot is null ? [] : [.. PiecesOf(snapshot).SelectMany(piece => piece)];
        }

        public void ExpectSameAnswers(Run other, string place, string why)
        {
            foreach (byte[] query in queries)
                Expect(Ask(query), other.Ask(query), $"the query {TextOf(query)} {place}", why);
        }

        private byte[] Ask(byte[] query)
        {
            var answer = new ArrayBufferWriter<byte>();
            machine.Query(query, answer, out string message);
            return [.. answer.WrittenSpan, .. Encoding.UTF8.GetBytes(message)];
        }
    }

    private sealed class Pieces(List<byte[]> pieces, ulong digest) : ISnapshotPieces
    {
        private int _next;

        public ulong Digest => digest;

        public bool TryRead(out SnapshotSection section, out ReadOnlySpan<byte> piece)
        {
            section = SnapshotSection.State;
            bool any = _next < pieces.Count;
            piece = any ? pieces[_next++] : default;
            return any;
        }

        public Common.Log.LogCorruptionException Damage(string what) => new($"the snapshot was refused: {what}");
    }
}

/// <summary>Replicas that apply the same commands would not have the same state.</summary>
/// <param name="message">Where they differ, and likely causes.</param>
public sealed class NotDeterministicException(string message) : Exception(message);
