using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Clients;

namespace Chorus.Simulation.Checks;

/// <summary>
/// What was applied at each index, and what a store in memory that nothing ever happens to makes of it.
/// </summary>
internal sealed class AppliedLog(History history)
{
    private readonly Dictionary<ulong, Applied> _applied = [];
    private readonly Dictionary<ulong, ulong> _sessions = [];
    private readonly List<(ulong Index, ulong Digest)> _digests = [(0, 0)];
    private readonly List<(ulong Index, long TimeMicros)> _order = [];
    private readonly ArrayBufferWriter<byte> _answer = new();
    private readonly KvStateMachine _store = new();

    /// <summary>What came of a command.</summary>
    /// <param name="Command">It.</param>
    /// <param name="Code">How it ended.</param>
    /// <param name="Answer">What its client is told.</param>
    /// <param name="Digest">Digest of the state behind it.</param>
    /// <param name="Values">Digest of keys and values alone.</param>
    internal readonly record struct Applied(byte[] Command, Code Code, byte[] Answer, ulong Digest, ulong Values);

    /// <summary>The state after the last command that any replica has applied.</summary>
    public KvStateMachine Store => _store;

    /// <summary>Learns index, time and outcome of each command when it is first applied.</summary>
    public Action<ulong, long, Applied>? Observer { get; set; }

    /// <summary>Learns each command that a leader finds due.</summary>
    public Action<byte[]>? Planned { get; set; }

    /// <summary>The commands that any replica has applied, in their order.</summary>
    public IReadOnlyList<(ulong Index, long TimeMicros)> Order => _order;

    /// <summary>The cluster begins with the state of a backup.</summary>
    public void Load(Action<KvStateMachine> backup)
    {
        backup(_store);
        _digests[0] = (0, _store.Digest);
    }

    /// <summary>A replica applies a command: it must be the same as on every other.</summary>
    public void Begin(string node, ulong index, long timeMicros, ReadOnlySpan<byte> command)
    {
        if (_applied.TryGetValue(index, out Applied first))
        {
            if (!command.SequenceEqual(first.Command))
                throw new Violation("state machine safety", $"{node} applies another command {index} than others did");
            return;
        }
        _answer.ResetWrittenCount();
        Code code = _store.Apply(new LogIndex(index), timeMicros, command, _answer);
        AuditTopicDigest(index);
        byte[] answer = _answer.WrittenSpan.ToArray();
        _applied.Add(index, new Applied(command.ToArray(), code, answer, _store.Digest, _store.DigestOfValues()));
        _digests.Add((index, _store.Digest));
        _order.Add((index, timeMicros));
        Observer?.Invoke(index, timeMicros, _applied[index]);
        // What no client waits for has none.
        if (KvBytes.NumberOf(command) is > 0 and var number)
            history.NoteApplied(number, index, code, KvBytes.ValueOf(KvBytes.AnswerOf(command, code, answer)));
    }

    /// <summary>What came of a command.</summary>
    /// <returns>False when no replica has applied it yet.</returns>
    public bool TryGet(ulong index, out Applied applied) => _applied.TryGetValue(index, out applied);

    /// <summary>A replica has made its state from a snapshot.</summary>
    public void Restored(string node, ulong index, ulong digest)
    {
        int at = _digests.Count - 1;
        while (_digests[at].Index > index)
            at--;
        if (_digests[at].Digest != digest)
            throw new Violation("a snapshot is the state at its index", $"{node} has another state at {index}");
    }

    /// <summary>A replica has applied it: with the right answer, and to the right state.</summary>
    public void End(string node, ulong index, Code code, ReadOnlySpan<byte> answer, ulong digest)
    {
        if (_applied[index] is var right
            && (code != right.Code || digest != right.Digest || !answer.SequenceEqual(right.Answer)))
            throw new Violation("state machine safety", $"{node} makes something else of {index} than the others do");
    }

    /// <summary>A replica has applied everything up to an index: its sessions must be those of every other.</summary>
    public void NoteSessions(string node, ulong index, ulong digest)
    {
        if (_sessions.TryAdd(index, digest) || _sessions[index] == digest)
            return;
        throw new Violation("sessions are replicated", $"{node} has other sessions at {index} than the others had");
    }

    // The digest is kept up to date by a call at each change. All replicas would forget the same call, so comparing
    // them with each other does not reveal it.
    private void AuditTopicDigest(ulong index)
    {
        ulong sum = 0;
        foreach (byte[] record in _store.Topics.Encode())
            sum += KvDigest.OfEntry(default, record);
        if (sum != _store.Topics.Digest.Value)
            throw new Violation("the digest covers every change of the topics", $"it misses one of command {index}");
    }
}
