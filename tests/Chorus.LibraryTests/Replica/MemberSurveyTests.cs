using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.Raft;
using Chorus.Tests.Recovery;
using Google.Protobuf;

namespace Chorus.Tests.Replica;

/// <summary>What a leader hears from the others about their state machines.</summary>
public sealed class MemberSurveyTests : IDisposable
{
    private readonly TestCluster _cluster = new(3);
    private readonly LogDriver _driver = new(new MemoryStorage());
    private readonly ManualClock _clock = new() { MonotonicMicros = 100 * StateMarks.IntervalMicros };
    private readonly Heard _heard = new();
    private readonly Peers _peers = new();
    private readonly Counter _machine = new();
    private readonly ReplicatedState _state;
    private readonly Forwarding _forwarding;
    private readonly MemberSurvey _survey;

    public MemberSurveyTests()
    {
        TestNode leader = _cluster.Elect("a");
        var options = new ReplicaOptions
        {
            Id = leader.Id,
            Incarnation = leader.Incarnation,
            ClusterId = LogTestOptions.Cluster,
            PeerAddress = "a:1",
            ClientAddress = "a:2",
        };
        var link = new PeerLink(_peers, options, _driver.Log);
        link.Use(leader.Node.Configuration);
        _state = new ReplicatedState(_machine, _clock);
        _forwarding = new Forwarding(leader.Node, link, _clock);
        _survey = new MemberSurvey(options, leader.Node, _state, _forwarding, _clock, _heard);
        for (ulong index = 1; index <= 3; index++)
        {
            long time = _clock.UnixMicros + (long)index * StateMarks.IntervalMicros;
            _state.Apply(
                new RecordHeader(0, new LogIndex(index), new Term(1), 0, time, RecordKind.Command), default, new());
        }
    }

    public void Dispose() => _driver.Dispose();

    [Fact]
    public void States_that_differ_at_the_same_index_are_told_once()
    {
        Ask((id, mark) => mark.Digest = id == "b" ? "00000000000000ff" : mark.Digest);
        string line = Assert.Single(_heard.Lines);
        Assert.Contains("b has a different state from this node at index 2", line, StringComparison.Ordinal);
        Ask((id, mark) => mark.Digest = id == "b" ? "00000000000000ff" : mark.Digest);
        Assert.Single(_heard.Lines);
    }

    [Fact]
    public void Equal_states_and_states_of_other_indexes_are_no_news()
    {
        Ask((id, mark) => (mark.Index, mark.Digest) = id == "b" ? (mark.Index + 100, "ff") : (mark.Index, mark.Digest));
        Assert.Empty(_heard.Lines);
    }

    [Fact]
    public void A_state_machine_without_a_digest_is_told_as_such()
    {
        _machine.HasDigest = false;
        _state.Apply(
            new RecordHeader(
                0, new LogIndex(4), new Term(1), 0, _clock.UnixMicros + 9 * StateMarks.IntervalMicros,
                RecordKind.Command),
            default, new());
        Ask((_, _) => { });
        Ask((_, _) => { });
        Assert.Contains("has no digest", Assert.Single(_heard.Lines), StringComparison.Ordinal);
    }

    [Fact]
    public void A_new_command_waits_until_every_member_that_answers_knows_it()
    {
        Assert.Equal(Code.Ok, _survey.Check(0, out _, out _));
        Assert.Equal(Code.Overloaded, _survey.Check(1, out string message, out _));
        Assert.Contains("has not yet", message, StringComparison.Ordinal);
        Ask((_, _) => { }, id => id == "c" ? 0u : 1u);
        Assert.Equal(Code.Refused, _survey.Check(1, out message, out string cure));
        Assert.Contains("c does not support this command yet", message, StringComparison.Ordinal);
        Assert.Contains("newer program", cure, StringComparison.Ordinal);
        Ask((_, _) => { }, _ => 1);
        Assert.Equal(Code.Ok, _survey.Check(1, out _, out _));
        Assert.Equal(Code.Refused, _survey.Check(2, out _, out _));
    }

    [Fact]
    public void A_member_of_a_version_that_knows_no_such_question_knows_no_new_commands()
    {
        _survey.Work();
        foreach (PeerMessage question in _peers.Take())
            Answer(question, new Response { Code = Code.BadRequest, Message = "the request is malformed" });
        Assert.Equal(Code.Refused, _survey.Check(1, out _, out _));
    }

    [Fact]
    public void The_answer_of_a_distant_member_counts_although_commands_are_refused_at_every_tick()
    {
        _survey.Work();
        List<PeerMessage> first = _peers.Take();
        for (int tick = 0; tick < 400; tick++)
        {
            Assert.Equal(Code.Overloaded, _survey.Check(1, out _, out _));
            _clock.MonotonicMicros += 10_000;
            _survey.Work();
        }

        foreach (PeerMessage question in first)
        {
            string id = question.Envelope.To.Value;
            var status = new Status { Id = id, Incarnation = _cluster[id].Incarnation, CommandVersion = 1 };
            Answer(question, new Response { Payload = status.ToByteString() });
        }

        Assert.Equal(Code.Ok, _survey.Check(1, out _, out _));
    }

    private void Ask(Action<string, Common.Protocol.StateMark> change, Func<string, uint>? version = null)
    {
        _clock.MonotonicMicros += MemberSurvey.AskMicros;
        _survey.Work();
        List<PeerMessage> questions = _peers.Take();
        Assert.Equal(["b", "c"], questions.Select(question => question.Envelope.To.Value));
        foreach (PeerMessage question in questions)
        {
            string id = question.Envelope.To.Value;
            Status status = _survey.Describe(new StatusRequest());
            (status.Id, status.Incarnation) = (id, _cluster[id].Incarnation);
            status.CommandVersion = version?.Invoke(id) ?? 0;
            foreach (Common.Protocol.StateMark mark in status.Marks)
                change(id, mark);
            Answer(question, new Response { Payload = status.ToByteString() });
        }
    }

    private void Answer(in PeerMessage question, Response response) => Assert.True(_forwarding.TryTakeAnswer(
        question with { Type = PeerMessageType.ForwardedResponse }, response.ToByteArray()));

    private sealed class Counter : EmptyMachine, IStateMachine
    {
        private ulong _count;

        public bool HasDigest { get; set; } = true;

        ulong IStateMachine.Digest => HasDigest ? ++_count : 0;
    }

    private sealed class Peers : IPeerTransport
    {
        private readonly List<PeerMessage> _sent = [];

        public long DroppedTotal => 0;

        public List<PeerMessage> Take()
        {
            List<PeerMessage> sent = [.. _sent];
            _sent.Clear();
            return sent;
        }

        public bool TryReceive(out PeerFrame frame)
        {
            frame = default;
            return false;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
        {
            Assert.True(PeerCodec.TryDecode(header, records, out PeerMessage message, out string? error), error);
            _sent.Add(message);
        }

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }
    }
}
