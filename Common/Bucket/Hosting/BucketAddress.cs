using System.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>Where a bucket is.</summary>
/// <param name="Name">The bucket.</param>
/// <param name="Prefix">How all keys begin: empty, or ending with a slash.</param>
internal sealed record BucketAddress(string Name, string Prefix)
{
    private const string Scheme = "s3://";
    private const int NameLengthMax = 255;
    private const int PrefixLengthMax = 512;

    /// <summary>The server; null: Amazon's.</summary>
    public Uri? Endpoint { get; init; }

    /// <summary>Whether the bucket is named in the path, or else in the host name; null: the default.</summary>
    public bool? IsInPath { get; init; }

    /// <summary>How the server is told to encrypt objects; null: it is not told.</summary>
    public ServerEncryption? Encryption { get; init; }

    /// <summary>Whether a text is meant as an address, and not as a path.</summary>
    public static bool IsOne(string text) => text.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase);

    /// <summary>Reads <c>s3://BUCKET/PREFIX</c>.</summary>
    /// <exception cref="ChorusException">It is not one. The message leaves it out, since it may hold a key.</exception>
    public static BucketAddress Parse(string text)
    {
        string[] words = IsOne(text) ? text[Scheme.Length..].TrimEnd('/').Split('/') : [""];
        if (words[0].Length > NameLengthMax || text.Length > PrefixLengthMax || !words.All(IsPlain))
        {
            throw ChorusException.Usage(
                "the address of the bucket is not of the form s3://BUCKET or s3://BUCKET/PREFIX",
                "Use letters, digits and . _ - = between the slashes. Name the server with -bucket-endpoint, and put "
                    + "the key into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
        }
        return new BucketAddress(words[0], string.Concat(words.Skip(1).Select(word => word + "/")));
    }

    public override string ToString() => $"{Scheme}{Name}/{Prefix}";

    private static bool IsPlain(string word) => word is not ("" or "." or "..")
        && word.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '_' or '-' or '=');
}

/// <summary>The server-side encryption of objects.</summary>
/// <param name="Method">The value of its header.</param>
/// <param name="KeyId">The KMS key; null: the default one.</param>
internal sealed record ServerEncryption(string Method, string? KeyId)
{
    /// <summary>Reads the value of <c>-bucket-sse</c>.</summary>
    public static ServerEncryption Parse(string text)
    {
        if (text is "AES256" or "aws:kms" or "aws:kms:dsse")
            return new ServerEncryption(text, null);
        string method = text.StartsWith("aws:kms:dsse:", StringComparison.Ordinal) ? "aws:kms:dsse" : "aws:kms";
        string key = text.StartsWith($"{method}:", StringComparison.Ordinal) ? text[(method.Length + 1)..] : "";
        FlagChecks.Require(
            key.Length > 0 && key.All(letter => letter is > ' ' and <= '~'),
            "-bucket-sse must be AES256, aws:kms or aws:kms:dsse", "For a KMS key of your own, append :KEY");
        return new ServerEncryption(method, key);
    }
}

/// <summary>The flags that name the server of a bucket.</summary>
internal sealed class EndpointFlags
{
    private readonly FlagOption<Uri?> _endpoint = Flag.Value<Uri?>(
        "bucket-endpoint", "URL", "server of the bucket, if it is not Amazon's (default: $AWS_ENDPOINT_URL)",
        text => ParseEndpoint("-bucket-endpoint", text), null, null);
    private readonly FlagOption<bool> _insecure = Flag.Switch(
        "bucket-insecure", "allow http:// to a server on another machine: the data is not encrypted on its way");
    private readonly FlagOption<string?> _addressing = Flag.Text(
        "bucket-addressing", "path|virtual", "name the bucket in the path or in the host name (default: the "
            + "profile's addressing_style, else virtual at Amazon and path elsewhere)");
    private readonly FlagOption<ServerEncryption?> _encryption = Flag.Value<ServerEncryption?>(
        "bucket-sse", "AES256|aws:kms[:dsse][:KEY]", "ask for this server-side encryption with each upload",
        ServerEncryption.Parse, null, null);

    public IEnumerable<Option> Options => [_endpoint, _insecure, _addressing, _encryption];

    /// <summary>Adds the server to an address.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="address">The bucket.</param>
    /// <param name="variable">Reads the environment.</param>
    /// <exception cref="ChorusException">The connection would not be encrypted.</exception>
    public BucketAddress Complete(ParseResult parsed, BucketAddress address, Func<string, string?> variable)
    {
        var settings = new AwsSettings(variable);
        Uri? endpoint = parsed.GetValue(_endpoint)
            ?? (settings.EndpointOf("s3") is { } named ? ParseEndpoint(named.Source, named.Url) : null);
        FlagChecks.Require(
            endpoint is null or { Scheme: "https" } or { IsLoopback: true } || parsed.GetValue(_insecure),
            $"the connection to the bucket at {endpoint} would not be encrypted",
            "Use https://, or add -bucket-insecure if the network is trusted");
        return address with
        {
            Endpoint = endpoint,
            IsInPath = ParseAddressing(_addressing.Name, parsed.GetValue(_addressing))
                ?? ParseAddressing($"addressing_style in {settings.Files}", settings.Of("s3.addressing_style")),
            Encryption = parsed.GetValue(_encryption),
        };
    }

    private static bool? ParseAddressing(string name, string? text) => text switch
    {
        "path" => true,
        "virtual" => false,
        null or "auto" => null,
        _ => throw ChorusException.Usage($"{name} must be path or virtual"),
    };

    private static Uri ParseEndpoint(string name, string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out Uri? uri)
        && uri is { Scheme: "http" or "https", UserInfo: "", Query: "", Fragment: "" }
            ? uri
            : throw ChorusException.Usage(
                $"{name} is not the URL of a server",
                "Write https://HOST or https://HOST:PORT, without a user or a key");
}
