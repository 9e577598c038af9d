namespace Chorus.Common.Messaging;

/// <summary>
/// The driver of ZeroMQ that this process uses: the one that was chosen; else Chorus's own on Linux, and NetMQ
/// elsewhere. Thread-safe.
/// </summary>
internal static class ZeroMq
{
    /// <summary>Environment variable that chooses, where nothing else does: <c>direct</c> or <c>managed</c>.</summary>
    public const string Variable = "CHORUS_ZMQ";

    private static readonly Lock Gate = new();
    private static ZmqLibrary? _library;

    /// <summary>The driver behind contexts that are made from now on.</summary>
    /// <exception cref="FormatException">The environment names no driver.</exception>
    public static ZmqLibrary Library
    {
        get
        {
            lock (Gate)
                return _library ??= Find();
        }
    }

    /// <summary>Name and version of <see cref="Library"/>, such as <c>NetMQ 4.0.4.5</c>.</summary>
    public static string Description =>
        Library == ZmqLibrary.Direct ? "direct (built in)" : $"NetMQ {ManagedSocket.Version}";

    /// <summary>Chooses for the contexts that are made from now on.</summary>
    public static void Choose(ZmqLibrary library)
    {
        lock (Gate)
            _library = library;
    }

    /// <summary>Reads <c>direct</c> or <c>managed</c>.</summary>
    /// <param name="text">The name.</param>
    /// <param name="source">The flag or variable that has it, for the message.</param>
    /// <exception cref="FormatException">It names no driver.</exception>
    public static ZmqLibrary Parse(string text, string source) => text switch
    {
        "direct" => ZmqLibrary.Direct,
        "managed" => ZmqLibrary.Managed,
        "native" => throw new FormatException(
            $"{source}: the driver 'native' no longer exists, because the built-in one encrypts too. Remove {source}"),
        _ => throw new FormatException($"{source}: '{text}' must be direct or managed"),
    };

    private static ZmqLibrary Find()
    {
        if (Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } text)
            return Parse(text, Variable);
        return OperatingSystem.IsLinux() ? ZmqLibrary.Direct : ZmqLibrary.Managed;
    }
}

/// <summary>The implementations of ZeroMQ that Chorus runs over. They understand each other.</summary>
internal enum ZmqLibrary
{
    /// <summary>NetMQ, which comes with Chorus. With keys, it can only connect.</summary>
    Managed,

    /// <summary>None: Chorus speaks the protocol itself, with the fewest system calls. Linux only.</summary>
    Direct,
}
