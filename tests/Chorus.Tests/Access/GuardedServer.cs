using System.Net.Http.Headers;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Chorus.Tests.Doors;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Google.Protobuf;

namespace Chorus.Tests.Access;

/// <summary>
/// A Kvstore whose keyring implies tokens, for all tests of access. A process, because a keyring is process-wide.
/// </summary>
[CollectionDefinition(Collection)]
public sealed class GuardedServer : ICollectionFixture<GuardedServer>, IDisposable
{
    public const string Collection = "access";
    public const string Origin = "https://shop.example";

    /// <summary>Each caller with prefixes that may consume has this name in its grant.</summary>
    public const string NamedConsumer = "c";

    private readonly TemporaryDirectory _folder = new();
    private readonly int[] _ports = FreePorts.Take(3);
    private readonly List<User> _users = [];
    private readonly HttpClient _http;
    private readonly ProgramProcess _logger = new("Logger");

    public GuardedServer()
    {
        Keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        Keys.Make("a", KeyRole.Member);
        Everyone =
        [
            .. Enum.GetValues<KeyRole>().Select(role => Add(role.Name(), new Grant(role, []))),
            .. from role in Enum.GetValues<KeyRole>()
               let grant = new Grant(role, ["also/", "own/", "team_"])
               where grant.IsValid
               select Add($"limited-{role.Name()}", WithConsumer(grant)),
            Add("service", WithConsumer(new(KeyRole.Writer, ["also/", "own/", "re"]) { Consumed = ["theirs/"] })),
            Add("guest", WithConsumer(new(KeyRole.Consumer, ["also/", "own/"]) { Consumed = ["theirs/"] })),
            Add("stranger", null),
        ];
        _http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{_ports[0]}/") };
        Process = new ReplicaProcess("a", Path.Combine(_folder.Path, "a"));
        Process.Start(
            "-keyring", Keys.Path, "-http", $":{_ports[0]}", "-memcached", $":{_ports[1]}", "-kafka",
            KafkaAddress, "-kafka-group-delay", "0", "-http-origin", Origin);
        Store = new KvClient(new ChorusClientOptions
        {
            Servers = [Process.Client],
            Keys = Keys.Open("client"),
            Timeout = TimeSpan.FromSeconds(60),
        });
        ClientResult first = Store.SetAsync("own/k", "1").AsTask().Result;
        if (first.Code != Code.Ok)
            Waiting.Fail($"the first write, which ended with {first}");
    }

    internal KeyFolder Keys { get; }

    internal string Folder => Path.Combine(_folder.Path, "a");

    internal string KafkaAddress => $"127.0.0.1:{_ports[2]}";

    internal ReplicaProcess Process { get; }

    internal GuardedPorts Ports =>
        new(Process.Client, Process.Transfer, Process.Feed, $"http://127.0.0.1:{_ports[0]}", KafkaAddress)
        {
            Join = Process.Join,
            Peer = Process.Peer,
        };

    /// <summary>The ports of a Logger with the same keyring, which the first use starts.</summary>
    internal GuardedPorts LoggerPorts => field ??= StartLogger();

    /// <summary>Every role, with and without a prefix limit, and a caller that is not trusted.</summary>
    internal User[] Everyone { get; }

    /// <summary>A client with all rights.</summary>
    internal KvClient Store { get; }

    internal User this[string name] => _users.Single(user => user.Name == name);

    internal string Log => string.Concat(
        Directory.GetFiles(Path.Combine(_folder.Path, "a", "log")).Select(File.ReadAllText));

    internal string TokenFileOf(string name) => Path.Combine(Keys.TrustedPath, name + TokenFile.End);

    /// <summary>Creates a CURVE key and a token; without a grant, the server knows neither.</summary>
    internal User Add(string name, Grant? grant)
    {
        KeyFile key = Keys.Make(name);
        var file = TokenFile.Create(name, grant ?? new Grant(KeyRole.Client, []), out string token);
        if (grant is not null)
        {
            key.Trust(Keys.TrustedFile(name), grant);
            file.Write(TokenFileOf(name));
        }
        _users.Add(new User(this, name, grant, token));
        return _users[^1];
    }

    internal TextLine Memcached() => new(_ports[1]);

    internal Task<HttpResponseMessage> SendAsync(
        AuthenticationHeaderValue? credentials, string method, string path, string? body = null,
        (string Name, string Value)? header = null)
    {
        var request = new HttpRequestMessage(new HttpMethod(method), path)
        {
            Headers = { Authorization = credentials },
            Content = body is null ? null : new StringContent(body),
        };
        if (header is var (name, value))
            request.Headers.Add(name, value);
        return _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }

    public void Dispose()
    {
        _users.ForEach(user => user.Dispose());
        Store.Client.Dispose();
        _http.Dispose();
        _logger.Dispose();
        Process.Dispose();
        _folder.Dispose();
    }

    private static Grant WithConsumer(Grant grant) =>
        grant.CanConsumeOthers ? grant with { Consumers = [NamedConsumer] } : grant;

    private GuardedPorts StartLogger()
    {
        string[] addresses = [.. FreePorts.Take(5).Select(port => $"127.0.0.1:{port}")];
        var ports = new GuardedPorts(addresses[0], addresses[0], addresses[1], $"http://{addresses[2]}", addresses[3]);
        _logger.Launch(
        [
            "-id", "observer", "-keyring", Keys.Path, "-logfolder", _folder.Path, "-join", Process.Join,
            "-hrecov", ports.Transfer, "-feed", ports.Feed, "-http", addresses[2], "-kafka", ports.Kafka,
            "-raft", addresses[4],
        ]);
        Waiting.Until(() => IsReady($"{ports.Http}/readyz"), "the Logger is ready");
        return ports;
    }

    private bool IsReady(string url)
    {
        try
        {
            using HttpResponseMessage response = _http.Send(new HttpRequestMessage(HttpMethod.Get, url));
            return response.IsSuccessStatusCode;
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }
}

/// <summary>The addresses of a replica, or of a Logger, which answers clients at its transfer port.</summary>
internal sealed record GuardedPorts(string Client, string Transfer, string Feed, string Http, string Kafka)
{
    public string Join { get; init; } = "";

    public string Peer { get; init; } = "";
}

/// <summary>The owner of a CURVE key and a token, at each port of a <see cref="GuardedServer"/>.</summary>
internal sealed class User(GuardedServer server, string name, Grant? grant, string token) : IDisposable
{
    private const int PatienceMs = 60_000;

    private readonly ZmqContext _context = new(server.Keys.Open(name));
    private readonly ZmqMessage _frame = new();
    private readonly List<IDisposable> _open = [];
    private readonly Dictionary<(string Address, bool IsTransfer), ZmqSocket> _kept = [];
    private ulong _lastId;

    public string Name => name;

    public Grant? Grant => grant;

    public string Token => token;

    /// <summary>Connects; the socket ends with this user.</summary>
    /// <returns>The first event is the result of the handshake.</returns>
    public (ZmqSocket Socket, SocketMonitor Events) Connect(string address, bool isFeed = false)
    {
        isFeed |= address == server.Process.Feed;
        ZmqSocket socket = isFeed ? new SubscriberSocket(_context) : new DealerSocket(_context);
        socket.Options.ReceiveTimeoutMs = PatienceMs;
        var events = new SocketMonitor(socket);
        _open.AddRange(events, socket);
        socket.Connect(Endpoint.Parse(address));
        return (socket, events);
    }

    public bool CanConnect(string address, bool isFeed = false)
    {
        SocketMonitor events = Connect(address, isFeed).Events;
        SocketEvent happened = default;
        Waiting.Until(() => events.TryReceive(out happened), $"the handshake of {name} at {address}");
        return happened.Kind == SocketEventKind.HandshakeSucceeded;
    }

    public byte[] Receive(ZmqSocket socket)
    {
        Assert.True(socket.ReceiveFrame(_frame), $"{name} received nothing");
        byte[] first = _frame.ToArray();
        socket.SkipRest(_frame);
        return first;
    }

    /// <summary>Sends a request to the client port.</summary>
    public Response Ask(Request request, string? address = null)
    {
        ZmqSocket socket = KeptSocket(address ?? server.Process.Client, isTransfer: false);
        request.Id = ++_lastId;
        socket.SendFrame(new Requests { Requests_ = { request } }.ToByteArray());
        while (true)
        {
            if (Responses.Parser.ParseFrom(Receive(socket)).Responses_.FirstOrDefault(one => one.Id == _lastId)
                is { } response)
                return response;
        }
    }

    /// <summary>Sends a frame in the text form to the client port.</summary>
    public string Ask(string text)
    {
        ZmqSocket socket = Connect(server.Process.Client).Socket;
        socket.SendFrame(System.Text.Encoding.UTF8.GetBytes(text));
        return System.Text.Encoding.UTF8.GetString(Receive(socket));
    }

    /// <summary>Whether the transfer port takes a message. Most have no response, so a Describe follows.</summary>
    public bool Transfers(TransferMessageType type, string? address = null)
    {
        ZmqSocket socket = KeptSocket(address ?? server.Process.Transfer, isTransfer: true);
        ulong stream = ++_lastId;
        Send(socket, new TransferHeader
        {
            Type = type,
            Content = TransferContent.Log,
            Stream = stream,
            First = new(1),
        });
        Send(socket, new TransferHeader { Type = TransferMessageType.Describe, Stream = ++_lastId });
        for (bool isTaken = true; ;)
        {
            Assert.True(TransferHeader.TryDecode(Receive(socket), out TransferHeader response));
            isTaken &= (response.Type, response.Stream) != (TransferMessageType.Refused, stream)
                || response.Refusal == TransferRefusal.BadRequest;
            if (response.Stream == _lastId)
                return isTaken;
        }
    }

    public static void Send(ZmqSocket socket, TransferHeader header)
    {
        byte[] bytes = new byte[TransferHeader.SizeBytes];
        header.Encode(bytes);
        socket.SendFrame(bytes);
    }

    public Task<HttpResponseMessage> SendAsync(string method, string path, string? body = null) =>
        server.SendAsync(new AuthenticationHeaderValue("Bearer", token), method, path, body);

    /// <summary>A memcached connection that has sent the token, whether or not that was accepted.</summary>
    public TextLine Memcached()
    {
        TextLine line = server.Memcached();
        line.Ask($"set auth 0 0 {name.Length + 1 + token.Length}\r\n{name} {token}\r\n");
        return line;
    }

    public void Dispose()
    {
        _open.ForEach(one => one.Dispose());
        _frame.Dispose();
        _context.Dispose();
    }

    private ZmqSocket KeptSocket(string address, bool isTransfer)
    {
        if (!_kept.TryGetValue((address, isTransfer), out ZmqSocket? socket))
            _kept[(address, isTransfer)] = socket = Connect(address).Socket;
        return socket;
    }
}
