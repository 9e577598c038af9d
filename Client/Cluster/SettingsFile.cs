using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Reads a short text file that a flag names.</summary>
internal static class SettingsFile
{
    private const int BytesMax = 400_000;

    public static string Read(string path)
    {
        try
        {
            return UserText.Read(path, BytesMax);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Usage($"cannot read {path}: {error.Message}");
        }
    }
}
