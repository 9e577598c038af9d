using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>The channel of a <see cref="Wakeup"/> on Linux and macOS: a pipe.</summary>
internal sealed unsafe partial class PipeChannel : IWakeupChannel
{
    private const int CloseOnExec = 0x80000;

    private readonly int _writeEnd;

    internal PipeChannel()
    {
        int* ends = stackalloc int[2];
        if ((OperatingSystem.IsLinux() ? Pipe(ends, CloseOnExec) : Pipe(ends)) != 0)
            throw ZmqException.Last("opening a pipe", Errno.TooManyFiles);
        (Descriptor, _writeEnd) = (ends[0], ends[1]);
    }

    public int Descriptor { get; }

    public void WriteByte()
    {
        byte one = 1;
        _ = Write(_writeEnd, &one, 1);
    }

    public bool TryReadByte()
    {
        byte one;
        return Read(Descriptor, &one, 1) >= 0;
    }

    public void Dispose()
    {
        _ = Close(Descriptor);
        _ = Close(_writeEnd);
    }

    [LibraryImport("libc", EntryPoint = "pipe")]
    private static partial int Pipe(int* ends);

    [LibraryImport("libc", EntryPoint = "pipe2")]
    private static partial int Pipe(int* ends, int flags);

    [LibraryImport("libc", EntryPoint = "write")]
    private static partial nint Write(int descriptor, byte* bytes, nuint length);

    [LibraryImport("libc", EntryPoint = "read")]
    private static partial nint Read(int descriptor, byte* bytes, nuint length);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int descriptor);
}
