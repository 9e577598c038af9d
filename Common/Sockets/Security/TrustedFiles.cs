namespace Chorus.Common.Messaging;

/// <summary>Reads the files of one kind in the folder <c>trusted</c>.</summary>
internal static class TrustedFiles
{
    /// <summary>How often servers read it, so that a revocation takes effect within two seconds.</summary>
    public const int ReadAgainMs = 500;

    /// <summary>The text of each file by its name; null for one that cannot be read, which must not hide the others.
    /// </summary>
    /// <param name="folder">The folder.</param>
    /// <param name="end">The end of the names.</param>
    /// <param name="troubles">Gets a sentence for each file that cannot be read.</param>
    /// <exception cref="IOException">The folder cannot be listed.</exception>
    /// <exception cref="UnauthorizedAccessException">The same.</exception>
    public static Dictionary<string, string?> Read(string folder, string end, List<string> troubles)
    {
        Dictionary<string, string?> found = [];
        foreach (string path in Directory.EnumerateFiles(folder, "*" + end))
        {
            try
            {
                found[Path.GetFileName(path)] = ReadText(path);
            }
            catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
            {
                // Removed since the folder was listed, or a link whose target was removed.
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                found[Path.GetFileName(path)] = null;
                troubles.Add($"{path} cannot be read, so changes to it have no effect: {error.Message}");
            }
        }
        return found;
    }

    // Kubernetes swaps a link and removes its old target, which can make one attempt fail for a file that stays.
    private static string ReadText(string path)
    {
        // A damaged line must not end the other revocations in its file. Their reader reports it.
        string ReadOnce() => Path.GetExtension(path) == Revocations.End
            ? UserText.ReadUnchecked(path)
            : UserText.Read(path);
        try
        {
            return ReadOnce();
        }
        catch (IOException)
        {
            return ReadOnce();
        }
    }
}
