using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>The requests of one member. Their callbacks hold its lock.</summary>
/// <param name="host">Sends them.</param>
/// <param name="options">Names the topic and the consumer.</param>
/// <param name="member">The name of the member.</param>
/// <param name="handle">Runs a callback as an event of the member.</param>
internal sealed class MemberRequests(IMemberHost host, MemberOptions options, string member, Action<Action> handle)
{
    /// <summary>Gets a response, or the error if there is none.</summary>
    public delegate void Callback<in T>(T? response, ChorusClientException? error);

    /// <summary>Monotonic time.</summary>
    public long NowMs => host.NowMs;

    /// <summary>The pause before a request is repeated. It doubles each time, up to 8 times the first.</summary>
    public static long PauseMsAfter(int failures, long firstMs) => firstMs << Math.Clamp(failures - 1, 0, 3);

    /// <summary>Calls an action after a delay.</summary>
    public void After(long delayMs, Action action) => host.After(delayMs, () => handle(action));

    /// <summary>See <see cref="IMemberHost.BeforeSending"/>.</summary>
    public void BeforeSending(Action action) => host.BeforeSending(() => handle(action));

    /// <summary>A step of this member.</summary>
    public TopicStep StepOf(Kind kind, ulong topicId) => new()
    {
        Kind = kind,
        Topic = options.Topic,
        TopicId = topicId,
        Consumer = options.Consumer,
        Member = kind == Kind.Commit ? "" : member,
    };

    /// <summary>Sends a command. Without a reply and without an error, the condition of a key has failed.</summary>
    public void Write(byte[] command, Callback<TopicReply> done) =>
        host.Write(command, result => Complete(result, TopicResponses.ReplyOf, done));

    /// <summary>See <see cref="IMemberHost.Renew"/>.</summary>
    public void Renew(byte[] command, Callback<TopicReply> done) =>
        host.Renew(command, result => Complete(result, TopicResponses.ReplyOf, done));

    /// <summary>Describes the topic, and the consumer if it exists. A missing topic is null.</summary>
    public void Describe(Callback<TopicInfo> done)
    {
        var query = new TopicQuery { Consumers = true, Consumer = options.Consumer };
        host.Read(
            TopicCommand.Query(options.Topic, query),
            result => Complete(result, found => TopicResponses.ListOf(found).FirstOrDefault(), done));
    }

    /// <summary>Waits for a job of a shared consumer.</summary>
    public void AwaitJobs(TopicFetch question, Callback<TopicPage> done) => host.Read(
        TopicCommand.Fetch(options.Topic, question), result => Complete(result, TopicResponses.PageOf, done));

    /// <summary>The consumer in the description of its topic; null if it is not there.</summary>
    public ConsumerInfo? ConsumerIn(TopicInfo? topic) =>
        topic?.Consumers.FirstOrDefault(consumer => consumer.Name == options.Consumer);

    private void Complete<T>(ClientResult result, Func<ClientResult, T?> parse, Callback<T> done)
        where T : class
    {
        T? response = null;
        ChorusClientException? error = null;
        try
        {
            response = parse(result);
        }
        catch (ChorusClientException failure)
        {
            error = failure;
        }
        handle(() => done(response, error));
    }
}
