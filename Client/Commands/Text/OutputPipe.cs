using System.IO.Pipes;
using System.Net.Sockets;
using Chorus.Common.Hosting;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Client.Commands;

/// <summary>
/// Standard output if that is a pipe. The console's stream ignores that the reader has closed it, so a command that
/// prints without end would never stop, and would take its output for delivered.
/// </summary>
#pragma warning disable CA1001 // the handle belongs to the process
internal sealed class OutputPipe
{
    private const nint UnixOutput = 1;

    // Never collected: a finalizer would close the descriptor.
    private static readonly Lazy<OutputPipe?> Opened = new(Open);

    private readonly AnonymousPipeClientStream _stream;

    // Only for poll(2), which also takes pipes.
    private readonly Socket? _polled;

    private OutputPipe(nint handle)
    {
        _stream = new AnonymousPipeClientStream(PipeDirection.Out, new SafePipeHandle(handle, ownsHandle: false));
        _polled = OperatingSystem.IsLinux() ? new Socket(new SafeSocketHandle(handle, ownsHandle: false)) : null;
    }

    /// <summary>Whether the reader has closed it. Other systems than Linux show that only at the next write.</summary>
    public bool IsClosed => _polled?.Poll(0, SelectMode.SelectError) == true;

    /// <summary>The standard output of this process; null if that is a file or a terminal.</summary>
    /// <exception cref="ChorusException">The process has none.</exception>
    public static OutputPipe? OfProcess() => StandardStreams.IsOutputClosed
        ? throw ChorusException.Failed("no_output", "standard output is closed", "Redirect it to a file or /dev/null")
        : Opened.Value;

    /// <summary>Writes without a buffer; false if the reader has closed the pipe.</summary>
    public bool TryWrite(ReadOnlySpan<byte> bytes)
    {
        try
        {
            _stream.Write(bytes);
            return true;
        }
        catch (IOException) when (!_stream.IsConnected || IsClosed)
        {
            return false;
        }
    }

    private static OutputPipe? Open()
    {
        try
        {
            return new OutputPipe(OperatingSystem.IsWindows() ? WindowsProcess.OutputHandle : UnixOutput);
        }
        catch (Exception error) when (error is IOException or ArgumentException or SocketException)
        {
            return null;
        }
    }
}
