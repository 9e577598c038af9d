using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Reads a short text file that a flag names: UTF-8, or what its byte order mark says.</summary>
internal static class SettingsFile
{
    private const int CharsMax = 100_000;

    public static string Read(string path)
    {
        try
        {
            using var reader = new StreamReader(path);
            char[] buffer = new char[CharsMax + 1];
            var text = new string(buffer, 0, reader.ReadBlock(buffer));
            return text.Length > CharsMax ? throw new IOException($"it has more than {CharsMax} characters")
                : text.Contains('\0') ? throw new IOException("it is not text; save it as UTF-8")
                : text;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Usage($"cannot read {path}: {error.Message}");
        }
    }
}
