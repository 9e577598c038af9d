using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Chorus.Common.Client;

// DoorsBench SECONDS CONNECTIONS NAME=ADDRESS...: each connection has one write outstanding, of 128 bytes to a key of
// its own. NAME is zeromq, zeromq-shared (all callers share one client), memcached, http, https (with the token in
// BENCH_TOKEN), or anything else for another server that speaks memcached's protocol. One row of a Markdown table for
// each. NAME=ADDRESS=PID,PID adds a column with the CPU time of those processes per write.
CultureInfo.CurrentCulture = CultureInfo.InvariantCulture;
(double seconds, int connections) = (double.Parse(args[0]), int.Parse(args[1]));
byte[] value = new byte[128];
value.AsSpan().Fill((byte)'x');
double first = 0;
bool hasCpu = args[2].Count('=') > 1;
Console.WriteLine("| by | writes/s | ratio to the first | p50 µs | p99 µs |" + (hasCpu ? " CPU µs |" : ""));
Console.WriteLine("|---|--:|--:|--:|--:|" + (hasCpu ? "--:|" : ""));
foreach (string[] door in args[2..].Select(text => text.Split('=')))
{
    List<KvClient> clients = [];
    Func<int, Task<Func<Task>>> open = Open(door[0], door[1], clients);
    Func<Task>[] writers = await Task.WhenAll(Enumerable.Range(0, connections).Select(open));
    await RunAsync(writers, seconds);
    double cpuBefore = CpuMicros(door);
    List<double> micros = await RunAsync(writers, seconds);
    double cpu = (CpuMicros(door) - cpuBefore) / micros.Count;
    micros.Sort();
    double rate = micros.Count / seconds;
    first = first == 0 ? rate : first;
    Console.WriteLine(
        $"| {door[0]} | {rate:N0} | {rate / first:F2} "
        + $"| {micros[micros.Count / 2]:N0} | {micros[micros.Count * 99 / 100]:N0} |" + (hasCpu ? $" {cpu:N1} |" : ""));
    foreach (KvClient client in clients)
        await client.DisposeAsync();
}

Func<int, Task<Func<Task>>> Open(string name, string address, List<KvClient> clients)
{
    if (name is "zeromq" or "zeromq-shared")
    {
        return i =>
        {
            if (name == "zeromq" || i == 0)
                clients.Add(new KvClient(address));
            KvClient client = clients[^1];
            byte[] key = Encoding.ASCII.GetBytes($"bench/{i}");
            return Task.FromResult<Func<Task>>(async () => (await client.SetAsync(key, value)).EnsureAnswered());
        };
    }
    if (name is "http" or "https")
    {
        var handler = new SocketsHttpHandler { MaxConnectionsPerServer = connections };
        var http = new HttpClient(handler);
        if (name == "https")
        {
            using X509Certificate2 own = X509CertificateLoader.LoadCertificateFromFile("tls.crt");
            string thumbprint = own.Thumbprint;
            handler.SslOptions.RemoteCertificateValidationCallback =
                (_, certificate, _, _) => certificate?.GetCertHashString() == thumbprint;
            http.DefaultRequestHeaders.Authorization = new("Bearer", Environment.GetEnvironmentVariable("BENCH_TOKEN"));
        }
        return i => Task.FromResult<Func<Task>>(async () =>
        {
            using var body = new ByteArrayContent(value);
            using HttpResponseMessage answer = await http.PutAsync($"{name}://{address}/key/bench/{i}", body);
            answer.EnsureSuccessStatusCode();
        });
    }
    return async i =>
    {
        var client = new TcpClient { NoDelay = true };
        await client.ConnectAsync(address.Split(':')[0], int.Parse(address.Split(':')[1]));
        NetworkStream stream = client.GetStream();
        byte[] request =
            [.. Encoding.ASCII.GetBytes($"set bench/{i} 0 0 {value.Length}\r\n"), .. value, .. "\r\n"u8];
        byte[] answer = new byte["STORED\r\n".Length];
        return async () =>
        {
            await stream.WriteAsync(request);
            await stream.ReadExactlyAsync(answer);
            if (!answer.AsSpan().SequenceEqual("STORED\r\n"u8))
                throw new IOException($"{name} answers '{Encoding.ASCII.GetString(answer)}'");
        };
    };
}

static double CpuMicros(string[] door) => door.Length < 3 ? 0
    : door[2].Split(',').Sum(pid => Process.GetProcessById(int.Parse(pid)).TotalProcessorTime.TotalMicroseconds);

static async Task<List<double>> RunAsync(Func<Task>[] writers, double seconds)
{
    long start = Stopwatch.GetTimestamp();
    List<double>[] all = await Task.WhenAll(writers.Select(write => Task.Run(async () =>
    {
        List<double> micros = [];
        while (Stopwatch.GetElapsedTime(start).TotalSeconds < seconds)
        {
            long sent = Stopwatch.GetTimestamp();
            await write();
            micros.Add(Stopwatch.GetElapsedTime(sent).TotalMicroseconds);
        }
        return micros;
    })));
    return [.. all.SelectMany(one => one)];
}
