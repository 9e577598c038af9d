using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Client.Prompt;

/// <summary>The lines that were typed, oldest first. Where their file fails, they last for this session only.</summary>
internal sealed class LineHistory
{
    /// <summary>Beyond this number the oldest lines are dropped.</summary>
    public const int LinesMax = 1_000;

    /// <summary>A longer line is not kept.</summary>
    public const int LineBytesMax = 4_096;

    // A longer file is no history, and is left alone.
    private const int FileBytesMax = LinesMax * (LineBytesMax + 1);
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly string? _path;
    private readonly List<string> _lines = [];

    /// <param name="path">The file; null: none.</param>
    public LineHistory(string? path)
    {
        _path = path;
        if (File.Exists(path))
            UseFile(file => _lines.AddRange(LinesOf(file).TakeLast(LinesMax)));
    }

    public IReadOnlyList<string> Lines => _lines;

    /// <summary>The file that the flag names, else that of the user; null: none.</summary>
    public static string? PathOf(string? flag, string folder, Func<string, string?> variable) =>
        flag == "off" ? null
        : flag is not null ? Path.Combine(folder, flag)
        : variable("XDG_STATE_HOME") is ['/', ..] state ? Path.Combine(state, "chorus", "history")
        : variable("HOME") is ['/', ..] home ? Path.Combine(home, ".local", "state", "chorus", "history")
        : null;

    /// <summary>Keeps a line, unless it begins with a space or repeats the last one.</summary>
    public void Add(string line)
    {
        if (line is "" or [' ', ..] || line == _lines.LastOrDefault()
            || !ByteText.TryEncode(line, out byte[]? bytes) || bytes.Length > LineBytesMax)
            return;
        _lines.Add(line);
        if (_lines.Count > LinesMax)
            _lines.RemoveAt(0);
        UseFile(file =>
        {
            // Read again, for the lines of other sessions.
            ByteText.TryEncode(string.Join('\n', LinesOf(file).Append(line).TakeLast(LinesMax)) + "\n", out bytes);
            file.Position = 0;
            file.Write(bytes);
            // A device such as /dev/null stays empty, and must keep its mode.
            if (file.Length == 0)
                return;
            file.SetLength(file.Position);
            if (!OperatingSystem.IsWindows())
                File.SetUnixFileMode(file.SafeFileHandle, Private);
        });
    }

    private static string[] LinesOf(FileStream file)
    {
        byte[] bytes = new byte[file.Length];
        file.ReadExactly(bytes);
        return ByteText.Decode(bytes).Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    private void UseFile(Action<FileStream> use)
    {
        if (_path is null || Path.GetDirectoryName(_path) is not { } folder)
            return;
        var options = new FileStreamOptions
        {
            Mode = FileMode.OpenOrCreate,
            Access = FileAccess.ReadWrite,
            Share = FileShare.None,
            BufferSize = 0,
        };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = Private;
        try
        {
            Directory.CreateDirectory(folder);
            using var file = new FileStream(_path, options);
            if (file.SafeFileHandle.Type == FileHandleType.RegularFile)
                PrivatePaths.Close(file.SafeFileHandle, _path);
            if (file.CanSeek && file.Length <= FileBytesMax)
                use(file);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // No command should fail for its history.
        }
    }
}
