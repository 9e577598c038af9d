using System.Globalization;

namespace Chorus.Logger.Recording;

/// <summary>
/// <c>NAME-throughput.out</c>: a line for each second, <c>unix-seconds commands</c>, the commands that were made
/// durable in that second. Goes on at its end after a restart. With a limit, a file of half that size becomes
/// <c>NAME-throughput.out.1</c> and replaces the previous one.
/// </summary>
internal sealed class ThroughputFile
{
    private readonly string _path;
    private readonly long? _keepBytes;
    private StreamWriter _writer;
    private long _second;
    private long _written;

    /// <summary>Opens the file.</summary>
    /// <param name="folder">Folder of the record.</param>
    /// <param name="id">Name of the observer.</param>
    /// <param name="second">The present second.</param>
    /// <param name="keepBytes">How much is kept; null: all of it.</param>
    public ThroughputFile(string folder, string id, long second, long? keepBytes = null)
    {
        (_path, _keepBytes) = (Path.Combine(folder, $"{id}-throughput.out"), keepBytes);
        _writer = Open();
        _second = second;
    }

    /// <summary>Writes the lines of the seconds that are over.</summary>
    /// <param name="second">The present second.</param>
    /// <param name="commands">Commands made durable since the start.</param>
    public void Work(long second, long commands)
    {
        if (second <= _second)
            return;
        if (_writer.BaseStream.Position >= _keepBytes / 2)
            Roll();
        for (; _second < second; _second++)
        {
            _writer.Write(string.Create(CultureInfo.InvariantCulture, $"{_second} {commands - _written}\n"));
            _written = commands;
        }
        _writer.Flush();
    }

    /// <summary>Closes the file; the second that is not over gets its line.</summary>
    public void Close(long second, long commands)
    {
        try
        {
            Work(Math.Max(second, _second + 1), commands);
        }
        finally
        {
            _writer.Dispose();
        }
    }

    private void Roll()
    {
        if (File.Exists(_path))
            File.Move(_path, _path + ".1", overwrite: true);
        StreamWriter previous = _writer;
        _writer = Open();
        previous.Dispose();
    }

    private StreamWriter Open() =>
        new(new FileStream(_path, FileMode.Append, FileAccess.Write, FileShare.Read | FileShare.Delete));
}
