using System.Threading.Channels;

namespace Chorus.Client.Commands;

/// <summary>
/// Reads lines ahead on another thread, because a read blocks and cannot be cancelled. One change of threads serves a
/// portion of many lines, but each line is available as soon as it has come.
/// </summary>
internal sealed class PipedLines(TextReader input, CancellationToken stop)
{
    private const int PortionChars = 64 << 10;

    private ChannelReader<string?>? _portion;

    /// <summary>The next line; null at the end of the input.</summary>
    public async Task<string?> ReadAsync()
    {
        while (_portion is null || !await _portion.WaitToReadAsync(stop).ConfigureAwait(false))
        {
            var portion = Channel.CreateUnbounded<string?>(new() { SingleReader = true, SingleWriter = true });
            _portion = portion.Reader;
            _ = Task.Run(() => ReadPortion(portion.Writer), CancellationToken.None);
        }
        _portion.TryRead(out string? line);
        return line;
    }

    private void ReadPortion(ChannelWriter<string?> portion)
    {
        try
        {
            for (long chars = 0; chars < PortionChars;)
            {
                string? line = input.ReadLine();
                portion.TryWrite(line);
                if (line is null)
                    break;
                chars += line.Length + 1;
            }
            portion.Complete();
        }
#pragma warning disable CA1031 // the reader gets it
        catch (Exception error)
        {
            portion.Complete(error);
        }
    }
}
