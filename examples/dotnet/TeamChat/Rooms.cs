using Chorus.Common.Client;

namespace TeamChat;

/// <summary>Its text is null once it is deleted.</summary>
internal sealed record ChatMessage(Guid Id, string Author, string? Text);

internal sealed record ChatPage(IReadOnlyList<ChatMessage?> Messages, string Cursor, string? Earlier, bool HasGap);

/// <summary>
/// All rooms share one topic, with the keys <c>room/NAME/posted</c>, <c>deleted</c> and <c>members</c>. It holds only
/// ids, because a Logger serves a published message for good. The texts are in keys, where they can be deleted.
/// </summary>
internal sealed class Rooms(IKeyValueStore store, ITopics topics)
{
    public const string Topic = "chat";
    public const string Owner = "ada";
    public const int TextLengthMax = 2_000;

    private const int PageMessages = 20;

    private static readonly Dictionary<string, string[]> FirstMembers = new()
    {
        ["general"] = [Owner, "bob", "cleo"],
        ["design"] = [Owner, "cleo"],
    };

    public static string PrefixOf(string room) => $"room/{room}/";

    /// <summary>Has an effect only at the first start, so that removed members stay away.</summary>
    public async Task CreateAsync()
    {
        await topics.Topic(Topic).CreateAsync();
        KeyValueTransaction creation = new KeyValueTransaction().IfAbsent("chat/created").Set("chat/created", true);
        foreach ((string room, string[] members) in FirstMembers)
            Array.ForEach(members, member => creation.Set(MembersOf(room) + member, member));
        await store.TryCommitAsync(creation);
    }

    /// <summary>The rooms of any of some users; with null, all rooms.</summary>
    public async Task<List<string>> OfAsync(IEnumerable<string>? users)
    {
        List<string> rooms = [];
        foreach (string room in FirstMembers.Keys)
        {
            if (users is null || users.Intersect(await MembersAsync(room)).Any())
                rooms.Add(room);
        }
        return rooms;
    }

    public async Task<string[]> MembersAsync(string room) =>
        await store.ListAsync<string>(MembersOf(room)).Select(member => member.Value).ToArrayAsync();

    public async Task<bool> IsMemberAsync(string room, string user) =>
        FirstMembers.ContainsKey(room) && await store.GetAsync<string>(MembersOf(room) + user) is not null;

    public async Task RemoveAsync(string room, string user) => await store.TryCommitAsync(
        new KeyValueTransaction().Delete(MembersOf(room) + user).Publish(Topic, "", EventOf(room, "members")));

    /// <summary>Makes the open pages of some rooms load their members again. The client sends one batch.</summary>
    public Task AnnounceMembersAsync(IEnumerable<string> rooms) =>
        Task.WhenAll(rooms.Select(room => topics.Topic(Topic).PublishAsync("", EventOf(room, "members"))));

    /// <summary>The browser chooses the id, so it can repeat a request whose response was lost.</summary>
    public async Task PostAsync(string room, ChatMessage message) => await store.TryCommitAsync(
        new KeyValueTransaction()
            .IfAbsent(KeyOf(room, message.Id))
            .Set(KeyOf(room, message.Id), message)
            .Publish(Topic, message.Id, EventOf(room, "posted")));

    public async Task DeleteAsync(string room, ChatMessage message) => await store.TryCommitAsync(
        new KeyValueTransaction()
            .Set(KeyOf(room, message.Id), message with { Text = null })
            .Publish(Topic, message.Id, EventOf(room, "deleted")));

    public ValueTask<ChatMessage?> FindAsync(string room, Guid id) => store.GetAsync<ChatMessage>(KeyOf(room, id));

    public async Task<ChatPage> ReadPageAsync(string room, string? before, CancellationToken cancellation)
    {
        bool hasGap = false;
        var options = new ReadOptions
        {
            Keys = [PrefixOf(room) + "posted"],
            // A room must open even while the Logger with its oldest messages is down.
            IsHistoryOptional = true,
            OnGap = _ => hasGap = true,
        };
        MessagePage<Guid> page =
            await topics.Topic(Topic).ReadLastAsync<Guid>(PageMessages, options, before, cancellation);
        string[] keys = [.. page.Messages.Select(message => KeyOf(room, message.Value))];
        IReadOnlyList<ChatMessage?> messages = await store.GetManyAsync<ChatMessage>(keys, cancellation);
        return new ChatPage(messages, page.Cursor, page.Earlier, hasGap);
    }

    private static string MembersOf(string room) => $"chat/member/{room}/";

    private static string KeyOf(string room, Guid id) => $"chat/message/{room}/{id}";

    private static PublishOptions EventOf(string room, string kind) => new() { Key = PrefixOf(room) + kind };
}
