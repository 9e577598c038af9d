using System.Diagnostics.CodeAnalysis;

namespace Chorus.Common.Messaging;

/// <summary>
/// The implementation of ZeroMQ that this process uses: the one that was chosen; else Chorus's own on Linux, NetMQ
/// on Windows, and elsewhere libzmq if it can be loaded and NetMQ if not. Thread-safe.
/// </summary>
internal static class ZeroMq
{
    /// <summary>
    /// Environment variable that chooses, where nothing else does: <c>direct</c>, <c>native</c> or <c>managed</c>.
    /// </summary>
    public const string Variable = "CHORUS_ZMQ";

    private static readonly Lock Gate = new();
    private static ZmqLibrary? _library;

    /// <summary>The implementation behind contexts that are made from now on.</summary>
    /// <exception cref="FormatException">The environment names no implementation.</exception>
    public static ZmqLibrary Library
    {
        get
        {
            lock (Gate)
                return _library ??= Find();
        }
    }

    /// <summary>Name and version of <see cref="Library"/>, such as <c>libzmq 4.3.5</c>.</summary>
    /// <exception cref="LibzmqMissingException">libzmq was chosen, and cannot be loaded.</exception>
    public static string Description => (Keyring.IsChosen ? LibraryWithKeys : Library) switch
    {
        ZmqLibrary.Direct => "direct (built in)",
        ZmqLibrary.Native => $"libzmq {LibzmqResolver.LoadedVersion}",
        _ => $"NetMQ {ManagedSocket.Version}",
    };

    /// <summary>
    /// The implementation where there are keys, which Chorus's own does not know: libzmq then, or NetMQ without it.
    /// </summary>
    internal static ZmqLibrary LibraryWithKeys
    {
        get
        {
            ZmqLibrary library = Library;
            return library != ZmqLibrary.Direct ? library : FindInstalled();
        }
    }

    /// <summary>
    /// Why NetMQ is used though nobody chose it, and how to get libzmq; null where there is nothing to say.
    /// </summary>
    public static string? Advice { get; private set; }

    /// <summary>Chooses for the contexts that are made from now on. They fail where libzmq is chosen and not there.
    /// </summary>
    public static void Choose(ZmqLibrary library)
    {
        lock (Gate)
            (_library, Advice) = (library, null);
    }

    /// <summary>Reads <c>direct</c>, <c>native</c> or <c>managed</c>.</summary>
    public static bool TryParse([NotNullWhen(true)] string? text, out ZmqLibrary library)
    {
        library = text switch
        {
            "direct" => ZmqLibrary.Direct,
            "managed" => ZmqLibrary.Managed,
            _ => ZmqLibrary.Native,
        };
        return text is "direct" or "native" or "managed";
    }

    private static ZmqLibrary Find()
    {
        if (Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } text)
        {
            return TryParse(text, out ZmqLibrary named)
                ? named
                : throw new FormatException($"{Variable}: '{text}' must be direct, native or managed");
        }

        if (OperatingSystem.IsLinux())
            return ZmqLibrary.Direct;
        return FindInstalled();
    }

    private static ZmqLibrary FindInstalled()
    {
        if (OperatingSystem.IsWindows())
            return ZmqLibrary.Managed;
        try
        {
            LibzmqResolver.EnsureLoaded();
            return ZmqLibrary.Native;
        }
        catch (LibzmqMissingException missing)
        {
            Advice = missing.Message;
            return ZmqLibrary.Managed;
        }
    }
}

/// <summary>The implementations of ZeroMQ that Chorus runs over. They understand each other.</summary>
internal enum ZmqLibrary
{
    /// <summary>libzmq, which has to be installed: faster, and has every option. Not on Windows.</summary>
    Native,

    /// <summary>NetMQ, which comes with Chorus.</summary>
    Managed,

    /// <summary>None: Chorus speaks the protocol itself, with the fewest system calls. Linux only.</summary>
    Direct,
}
