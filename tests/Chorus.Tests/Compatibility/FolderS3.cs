using System.Net;
using System.Text;
using System.Xml.Linq;

namespace Chorus.Tests.Compatibility;

/// <summary>An S3 server with one bucket, whose objects are the files of a folder. It checks no key.</summary>
internal sealed class FolderS3 : IAsyncDisposable
{
    private readonly HttpListener _listener = new();
    private readonly string _folder;
    private readonly Task _serving;

    public FolderS3(string folder)
    {
        _folder = folder;
        _listener.Prefixes.Add($"{Endpoint}/");
        _listener.Start();
        _serving = Task.Run(ServeAsync);
    }

    public string Endpoint { get; } = $"http://127.0.0.1:{FreePorts.Take(1)[0]}";

    public async ValueTask DisposeAsync()
    {
        _listener.Close();
        await _serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    // One request at a time, so that no listing sees half an object.
    private async Task ServeAsync()
    {
        while (_listener.IsListening)
        {
            HttpListenerContext context = await _listener.GetContextAsync();
            try
            {
                await RespondAsync(context.Request, context.Response);
            }
            catch (Exception error) when (error is IOException or HttpListenerException)
            {
                // The client has given up its request.
                context.Response.Abort();
            }
        }
    }

    private async Task RespondAsync(HttpListenerRequest request, HttpListenerResponse response)
    {
        using var body = new MemoryStream();
        await request.InputStream.CopyToAsync(body);
        byte[]? content = Execute(request, body.ToArray());
        response.StatusCode = content is null ? 404 : 200;
        content ??= "<Error><Code>NoSuchKey</Code></Error>"u8.ToArray();
        response.ContentLength64 = content.Length;
        if (request.HttpMethod != "HEAD")
            await response.OutputStream.WriteAsync(content);
        response.Close();
    }

    private byte[]? Execute(HttpListenerRequest request, byte[] body)
    {
        if (request.QueryString["list-type"] is not null)
            return List(request.QueryString["prefix"] ?? "");
        // The first two segments are the root and the bucket.
        string file = Path.Combine(_folder, string.Concat(request.Url!.Segments.Skip(2)));
        switch (request.HttpMethod)
        {
            case "PUT":
                Directory.CreateDirectory(Path.GetDirectoryName(file)!);
                File.WriteAllBytes(file, body);
                return [];
            case "DELETE":
                if (File.Exists(file))
                    File.Delete(file);
                return [];
            default:
                return File.Exists(file) ? File.ReadAllBytes(file) : null;
        }
    }

    private byte[] List(string prefix)
    {
        IEnumerable<XElement> rows =
            from file in new DirectoryInfo(_folder).EnumerateFiles("*", SearchOption.AllDirectories)
            let key = Path.GetRelativePath(_folder, file.FullName).Replace('\\', '/')
            where key.StartsWith(prefix, StringComparison.Ordinal)
            select new XElement("Contents", new XElement("Key", key), new XElement("Size", file.Length));
        return Encoding.UTF8.GetBytes(new XElement("ListBucketResult", rows).ToString());
    }
}
