using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>Publishes rounds of messages. A round has one for each key, whose value begins with its number.</summary>
internal sealed class Inbox(Run run, KeyValueStore store)
{
    public const string Topic = "m/inbox";
    public const int Users = 12;

    private volatile bool _isFinishing;

    /// <summary>The rounds that are acknowledged.</summary>
    public int Rounds { get; private set; }

    /// <summary>The size of the messages of user 0, which fill its connection when it stops reading.</summary>
    public int PaddingBytes { get; set; }

    public static string[] KeysOf(int user) => ["all", $"user/{user}/mail", $"user/{user}/chat"];

    public async Task PublishAsync()
    {
        string[] keys = [.. Enumerable.Range(0, Users).SelectMany(KeysOf).Distinct(), "user/nobody"];
        while (!_isFinishing)
        {
            await Task.WhenAll(keys.Select(key => store.PublishAsync(Topic, ValueOf(key), new() { Key = key })));
            Rounds++;
            await run.PauseAsync(100);
        }
    }

    public void Finish() => _isFinishing = true;

    private string ValueOf(string key) =>
        $"{Rounds}".PadRight(key.StartsWith("user/0/", StringComparison.Ordinal) ? PaddingBytes : 0);
}
