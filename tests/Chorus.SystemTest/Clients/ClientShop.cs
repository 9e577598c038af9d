using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>The script of one client, and the prefix of its keys and topics.</summary>
internal sealed record ClientShop(KeyValueStore Store, string Script, string Prefix)
{
    /// <summary>In place of the proxies that lose responses.</summary>
    public string? Servers { get; init; }

    public string Interpreter => Path.GetExtension(Script) == ".py" ? "python3" : "node";

    public TopicClient Topic(string name) => Store.Topic(Prefix + name);

    public async Task<long> CountAsync(string name) => (await Topic(name).DescribeAsync())?.Partitions[0].End ?? 0;

    public ValueTask<List<int>> ReadAsync(string name) => Topic(name)
        .ReadAsync<int>(TopicPosition.At(0), new() { StopAtEnd = true }).Select(one => one.Value).ToListAsync();
}
