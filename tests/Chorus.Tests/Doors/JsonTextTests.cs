namespace Chorus.Tests.Doors;

/// <summary>How the HTTP interface shows and searches text that is JSON.</summary>
[Collection(DoorServers.Collection)]
public sealed class JsonTextTests(DoorServers servers)
{
    private readonly string _messages = $"topic/json-{Guid.NewGuid():N}/messages";

    [Theory]
    [InlineData("*/*", "ü")]
    [InlineData("text/html", "ü")]
    [InlineData("application/json", @"\u00FC")]
    public async Task Letters_are_readable_for_people_and_markup_is_always_escaped(string accept, string letter)
    {
        await servers.Http.PostAsync(_messages, new StringContent("\"Zürich\" \\</script>&\u2028\u001b"));
        using var request = new HttpRequestMessage(HttpMethod.Get, _messages) { Headers = { { "Accept", accept } } };

        using HttpResponseMessage response = await servers.Http.SendAsync(request);

        Assert.Contains(
            $"""\"Z{letter}rich\" \\\u003C/script\u003E\u0026\u2028\u001B""",
            await response.Content.ReadAsStringAsync());
    }

    [Theory]
    [InlineData("GET topic/NAME/messages")]
    [InlineData("GET topic/NAME/messages?stream&from=0")]
    [InlineData("GET topic/NAME/timers")]
    [InlineData("POST topic/NAME/consumer/c/take")]
    [InlineData("GET key/NAME")]
    [InlineData("GET key?prefix=NAME")]
    [InlineData("GET keys?key=NAME")]
    [InlineData("GET watch?prefix=NAME&from=0")]
    [InlineData("GET watch?from=TEXT")]
    public async Task A_program_that_decodes_each_chunk_by_itself_gets_only_ASCII(string line)
    {
        // It spans several pieces of a stream, which would end within characters.
        const int Repeats = 1_000;
        string text = string.Concat(Enumerable.Repeat("ab\u0416\u20AC\U0001F600", Repeats));
        string name = $"ascii-{Guid.NewGuid():N}";
        await servers.Http.PutAsync($"key/{name}", new StringContent(text));
        await servers.Http.PostAsync($"topic/{name}/messages", new StringContent(text));
        await servers.Http.PostAsync($"topic/{name}/messages?after=1h", new StringContent(text));
        string[] words = line.Replace("NAME", name).Replace("TEXT", text).Split(' ');
        using var request = new HttpRequestMessage(new HttpMethod(words[0]), words[1]);

        using HttpResponseMessage response =
            await servers.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);

        using var body = new StreamReader(await response.Content.ReadAsStreamAsync());
        using var patience = new CancellationTokenSource(Waiting.Patience);
        string? json = "";
        while (json?.Length < text.Length)
            json = await body.ReadLineAsync(patience.Token);
        Assert.Contains(string.Concat(Enumerable.Repeat(@"ab\u0416\u20AC\uD83D\uDE00", Repeats)), json);
    }

    [Theory]
    [InlineData(@"Z\u00fcrich", "Zürich", true)]
    [InlineData(@"Z\u00FCrich", @"\u00FC", true)]
    [InlineData(@"\ud83d\ude00 a\/b", "\U0001F600 a/b", true)]
    [InlineData(@"Z\\u00fcrich", "ü", false)]
    [InlineData(@"\ud83d\x\u00e9\u00\", "é", true)]
    public async Task A_search_decodes_escapes(string value, string part, bool isFound)
    {
        await servers.Http.PostAsync(_messages, new StringContent(value));

        string page = await servers.Http.GetStringAsync($"{_messages}?contains={Uri.EscapeDataString(part)}");

        Assert.Equal(isFound, page.Contains("\"offset\":0", StringComparison.Ordinal));
    }
}
