using System.Collections.Immutable;
using System.Net;
using System.Text;
using System.Xml.Linq;

namespace Chorus.SystemTest;

/// <summary>An S3 server in memory, which can be slow, lose objects, and be copied in one moment.</summary>
internal sealed class MemoryS3(Run run, string address) : IDisposable
{
    private readonly HttpListener _listener = new() { Prefixes = { $"http://{address}/" } };
    private ImmutableDictionary<string, byte[]> _objects = [];
    private long _puts;
    private long _audits;

    public string Endpoint => $"http://{address}";

    /// <summary>The delay of each request to the bucket named live.</summary>
    public int DelayMs { get; set; }

    /// <summary>The puts to that bucket.</summary>
    public long Puts => Volatile.Read(ref _puts);

    /// <summary>The listings of its snapshots, of which each audit has one.</summary>
    public long Audits => Volatile.Read(ref _audits);

    /// <summary>The keys of that bucket, in order.</summary>
    public IEnumerable<string> Keys => _objects.Keys.Where(IsLive).Order(StringComparer.Ordinal);

    public void Start()
    {
        _listener.Start();
        _ = Task.Run(AcceptAsync);
    }

    public void Lose(string[] keys) => ImmutableInterlocked.Update(ref _objects, all => all.RemoveRange(keys));

    /// <summary>Replaces the bucket named copy by the present content of the one named live.</summary>
    public void Copy() => ImmutableInterlocked.Update(ref _objects, all =>
    {
        KeyValuePair<string, byte[]>[] live = [.. all.Where(one => IsLive(one.Key))];
        return live.ToImmutableDictionary(one => one.Key.Replace("/live/", "/copy/"), one => one.Value).AddRange(live);
    });

    public void Dispose() => _listener.Abort();

    private static bool IsLive(string path) => path.StartsWith("/live", StringComparison.Ordinal);

    private async Task AcceptAsync()
    {
        while (_listener.IsListening)
            _ = ServeAsync(await _listener.GetContextAsync());
    }

    // A failure only means that the client was killed.
    private async Task ServeAsync(HttpListenerContext context)
    {
        using HttpListenerResponse response = context.Response;
        HttpListenerRequest request = context.Request;
        using var body = new MemoryStream();
        await request.InputStream.CopyToAsync(body);
        if (body.Length < request.ContentLength64)
            return;
        await run.PauseAsync(IsLive(request.Url!.AbsolutePath) ? DelayMs : 0);
        byte[]? content = Answer(request, body);
        response.StatusCode = content is null ? 404 : 200;
        content ??= "<Error><Code>NoSuchKey</Code></Error>"u8.ToArray();
        response.ContentLength64 = content.Length;
        if (request.HttpMethod != "HEAD")
            await response.OutputStream.WriteAsync(content);
    }

    private byte[]? Answer(HttpListenerRequest request, MemoryStream body)
    {
        string path = request.Url!.AbsolutePath;
        switch (request.HttpMethod)
        {
            case "PUT":
                Interlocked.Add(ref _puts, IsLive(path) ? 1 : 0);
                ImmutableInterlocked.Update(ref _objects, all => all.SetItem(path, body.ToArray()));
                return [];
            case "DELETE":
                Lose([path]);
                return [];
            case "GET" when request.QueryString["list-type"] is not null:
                return List(path.TrimEnd('/') + "/", request.QueryString["prefix"] ?? "");
            default:
                return _objects.GetValueOrDefault(path);
        }
    }

    private byte[] List(string bucket, string prefix)
    {
        if (IsLive(bucket) && prefix.EndsWith("/snapshots/", StringComparison.Ordinal))
            Interlocked.Increment(ref _audits);
        IEnumerable<XElement> rows = _objects
            .Where(one => one.Key.StartsWith(bucket + prefix, StringComparison.Ordinal))
            .OrderBy(one => one.Key, StringComparer.Ordinal)
            .Select(one => new XElement(
                "Contents", new XElement("Key", one.Key[bucket.Length..]), new XElement("Size", one.Value.Length)));
        return Encoding.UTF8.GetBytes(new XElement("ListBucketResult", rows).ToString());
    }
}
