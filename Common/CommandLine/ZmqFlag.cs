using System.CommandLine;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>The flag that chooses the ZeroMQ library. Every program has it, with each of its commands.</summary>
internal static class ZmqFlag
{
    /// <summary>Adds it to the flags of a program.</summary>
    public static FlagOption<ZmqLibrary?> AddTo(RootCommand root)
    {
        FlagOption<ZmqLibrary?> flag = Flag.Value<ZmqLibrary?>(
            "zmq", "direct|managed",
            "ZeroMQ driver: built in or NetMQ (default: direct on Linux)",
            Parse, null, null);
        flag.Recursive = true;
        root.Options.Add(flag);
        return flag;
    }

    private static ZmqLibrary? Parse(string text)
    {
        try
        {
            return ZeroMq.Parse(text, "-zmq");
        }
        catch (FormatException error)
        {
            throw ChorusException.Usage(error.Message);
        }
    }
}
