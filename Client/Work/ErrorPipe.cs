using System.Buffers;
using System.ComponentModel;
using System.Runtime.InteropServices;
using Chorus.Client.Locks;
using Chorus.Common.Log;

namespace Chorus.Client.Work;

/// <summary>The pipe that a command has as its standard error, on Linux.</summary>
internal sealed class ErrorPipe : IDisposable
{
    private const int CloseOnExec = 0x80000;
    private const short HasInput = 1;
    private const short HasNoWriter = 0x10;
    private const int LookMs = 100;

    // The capacity of a pipe, so that one read empties it.
    private const int BufferBytes = 64 << 10;

    private readonly int _reader;

    /// <exception cref="IOException">This process has too many open files.</exception>
    public ErrorPipe()
    {
        int[] ends = new int[2];
        if (Pipe(ends, CloseOnExec) != 0)
            throw new IOException($"no pipe can be made: {Marshal.GetLastPInvokeErrorMessage()}");
        _reader = ends[0];
        Writer = ends[1];
    }

    /// <summary>The descriptor for the command.</summary>
    public int Writer { get; private set; }

    /// <summary>Reads what a command that was started writes. Blocks until it has ended.</summary>
    /// <param name="exit">Ends with the command.</param>
    /// <param name="tail">Gets the output.</param>
    public void Relay(Task exit, ErrorTail tail)
    {
        CloseWriter();
        byte[] buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        bool isOpen = true;
        bool isInherited = false;
        while (isOpen && !isInherited)
        {
            // Read first, so that the following read gets all that the command has written.
            bool hasEnded = exit.IsCompleted;
            var entry = new PollEntry { Descriptor = _reader, Wanted = HasInput };
            if (LibC.Uninterrupted(() => Poll(ref entry, 1, hasEnded ? 0 : LookMs)) > 0)
            {
                int length = LibC.Uninterrupted(() => (int)Read(_reader, buffer, BufferBytes));
                isOpen = length > 0;
                if (isOpen)
                    tail.Add(buffer.AsSpan(0, length));
            }
            isInherited = hasEnded && (entry.Found & HasNoWriter) == 0;
        }
        ArrayPool<byte>.Shared.Return(buffer);
        if (isInherited)
            HandOver();
    }

    public void Dispose()
    {
        CloseWriter();
        _ = Close(_reader);
    }

    // The command has left background processes. They may outlive the worker, and a pipe without a reader would end
    // them at their next message.
    private void HandOver()
    {
        try
        {
            int id = LinuxProcess.Start(
                [CommandGuard.Shell, "-c", "exec cat >&2"], Environment.CurrentDirectory,
                new Dictionary<string, string>(), input: $"/proc/self/fd/{_reader}");
            new Thread(() => Reap(id)) { IsBackground = true }.Start();
        }
        catch (Win32Exception)
        {
            // The machine is out of processes. That does not change the outcome of the job.
        }
    }

    private static void Reap(int id)
    {
        try
        {
            LinuxProcess.Wait(id, isOnlyChild: false);
        }
        catch (Win32Exception)
        {
            // As the first process of a container, the worker has reaped it with the orphans.
        }
    }

    private void CloseWriter()
    {
        if (Writer >= 0)
            _ = Close(Writer);
        Writer = -1;
    }

    [DllImport("libc", EntryPoint = "pipe2", SetLastError = true)]
    private static extern int Pipe([Out] int[] ends, int flags);

    [DllImport("libc", EntryPoint = "poll", SetLastError = true)]
    private static extern int Poll(ref PollEntry entry, nuint count, int timeoutMs);

    [DllImport("libc", EntryPoint = "read", SetLastError = true)]
    private static extern nint Read(int descriptor, [Out] byte[] buffer, nuint length);

    [DllImport("libc", EntryPoint = "close")]
    private static extern int Close(int descriptor);

    [StructLayout(LayoutKind.Sequential)]
    private struct PollEntry
    {
        public int Descriptor;
        public short Wanted;
        public short Found;
    }
}
