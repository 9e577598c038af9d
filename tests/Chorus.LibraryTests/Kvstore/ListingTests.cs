using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Kvstore;

/// <summary>Pages and reads of several keys: the client's side together with the state machine's.</summary>
public sealed class ListingTests
{
    private const long StartMicros = 1_000_000_000;

    private readonly KvStateMachine[] _replicas = [new(), new()];
    private readonly KeyQueries _queries;
    private Func<int, int> _replicaFor = _ => 0;
    private long _nowMicros = StartMicros;
    private ulong _index;
    private int _asked;

    public ListingTests() => _queries = new KeyQueries(Ask, failure => new ClientException(failure));

    [Fact]
    public async Task Pages_continue_by_key_at_any_replica()
    {
        foreach (string key in (string[])["b/2", "a", "b/", "b0", "b/10", "b/1", "b"])
            Put(key);
        _replicaFor = asked => asked % 2;
        KeyPage first = await _queries.ListAsync(new KeyListing { Prefix = Bytes("b/"), Limit = 2 });
        Assert.Equal(["b/", "b/1"], KeysOf(first));
        Assert.Equal(_index, first.Index);
        Apply(new KeyEdit(Bytes("b/1"), KvEdit.Delete));
        KeyPage second = await _queries.ListAsync(first.Next!);
        Assert.Equal(["b/10", "b/2"], KeysOf(second));
        Assert.Null(second.Next);
        Assert.Equal(["b0"], KeysOf(await _queries.ListAsync(new KeyListing { After = Bytes("b/2") })));
        Assert.Equal(["b0"], KeysOf(await _queries.ListAsync(new() { Prefix = Bytes("b0"), After = Bytes("a") })));
        Assert.Empty((await _queries.ListAsync(new() { Prefix = Bytes("a"), After = Bytes("a") })).Entries);
    }

    [Fact]
    public async Task A_scan_returns_each_key_once_when_the_server_changes()
    {
        string[] keys = [.. Enumerable.Range(0, 3_000).Select(i => $"{i}")];
        foreach (string key in keys)
            Put(key, new string('v', 500));
        _replicaFor = asked => asked < 4 ? 0 : 1;
        List<KvEntry> found = await _queries.ScanAsync(default, keysOnly: false).ToListAsync();
        Assert.Equal(keys.Order(StringComparer.Ordinal), found.Select(entry => entry.Key.ToStringUtf8()));
        Assert.True(_asked > 4);
    }

    [Fact]
    public async Task A_page_ends_at_its_byte_limit_but_has_at_least_one_entry()
    {
        Put("a", "12345678");
        Put("b", "1");
        Put("c", "1");
        Put("d", "1");
        KeyPage first = await _queries.ListAsync(new KeyListing { BytesMax = 4 });
        Assert.Equal(["a"], KeysOf(first));
        Assert.Equal(["b", "c"], KeysOf(await _queries.ListAsync(first.Next!)));
        Assert.Equal(4, (await _queries.ListAsync(new KeyListing { BytesMax = 4, KeysOnly = true })).Entries.Count);
    }

    [Fact]
    public async Task Several_keys_are_read_in_the_order_of_the_request()
    {
        Put("a", "1");
        Put("b", "");
        KeyReads reads = await _queries.ReadManyAsync([Bytes("b"), Bytes("x"), Bytes("a"), Bytes("b"), Bytes("y")]);
        Assert.Equal(
            ["", null, "1", "", null],
            reads.Entries.Select(entry => entry is null ? null : Encoding.UTF8.GetString(entry.Value.Span)));
        Assert.Equal(_index, reads.Index);
        Assert.Equal(Code.TooLarge, (await RefusalAsync([Bytes("a"), Bytes("b")], bytesMax: 2)).Code);
        Assert.Contains("empty", (await RefusalAsync([Bytes("a"), Bytes("")])).Message, StringComparison.Ordinal);
        Assert.Equal(Code.BadRequest, (await RefusalAsync([.. Enumerable.Repeat(Bytes("a"), 10_001)])).Code);
    }

    [Theory]
    [InlineData(Operation.Get)]
    [InlineData(Operation.Read)]
    [InlineData(Operation.List)]
    [InlineData(Operation.ReadMany)]
    public async Task No_query_returns_an_expired_value_although_no_command_has_removed_it(Operation operation)
    {
        Apply(new KeyEdit(Bytes("k")) { Value = Bytes("secret"), Lifetime = TimeSpan.FromSeconds(1) });
        byte[] query = KvClient.Encode(operation, Bytes("k"), default);
        _nowMicros = StartMicros + 999_999;
        Assert.Contains("secret", (await Ask(query)).Text, StringComparison.Ordinal);
        _nowMicros++;
        Assert.Equal("", (await Ask(query)).Text);
        // The time of a query does not stay in the state.
        _nowMicros = 0;
        Assert.Contains("secret", (await Ask(query)).Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("_chorus", true)]
    public async Task A_listing_has_markers_only_if_its_prefix_asks(string prefix, bool hasMarker)
    {
        Put("_chorus/txn/marker");

        ClientResult result = await Ask(KvClient.Encode(Operation.List, Bytes(prefix), default));

        Assert.Equal((Code.Ok, hasMarker), (result.Code, result.Text.Contains("marker")));
    }

    [Fact]
    public async Task A_query_skips_a_limited_number_of_expired_keys_and_the_client_continues()
    {
        for (int i = 0; i <= KvListings.SkippedMax; i++)
            Apply(new KeyEdit(Bytes($"{i}")) { Lifetime = TimeSpan.FromSeconds(1) });
        Put("kept");
        _nowMicros += 1_000_000;
        Assert.Equal(["kept"], KeysOf(await _queries.ListAsync(new KeyListing())));
        Assert.Equal(2, _asked);
    }

    private static ReadOnlyMemory<byte> Bytes(string text) => Encoding.UTF8.GetBytes(text);

    private static string[] KeysOf(KeyPage page) =>
        [.. page.Entries.Select(one => Encoding.UTF8.GetString(one.Key.Span))];

    private async Task<ClientResult> RefusalAsync(ReadOnlyMemory<byte>[] keys, int bytesMax = 0) =>
        (await Assert.ThrowsAsync<ClientException>(() => _queries.ReadManyAsync(keys, bytesMax).AsTask())).Result;

    private void Put(string key, string value = "v") => Apply(new KeyEdit(Bytes(key)) { Value = Bytes(value) });

    private void Apply(KeyEdit edit)
    {
        var index = new LogIndex(++_index);
        foreach (KvStateMachine replica in _replicas)
            replica.Apply(index, StartMicros, KvClient.EncodeEdits([edit]), new ArrayBufferWriter<byte>());
    }

    private ValueTask<ClientResult> Ask(byte[] query)
    {
        var response = new ArrayBufferWriter<byte>();
        Code code = _replicas[_replicaFor(_asked++)].QueryAt(_nowMicros, query, response, out string message);
        return new(new ClientResult(code, response.WrittenMemory, _index, message, ""));
    }
}
