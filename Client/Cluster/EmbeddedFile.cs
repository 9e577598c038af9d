namespace Chorus.Client.Cluster;

/// <summary>The files of the tree that this program carries, so that it works without a checkout.</summary>
internal static class EmbeddedFile
{
    /// <summary>Reads one by its logical name in Client.csproj.</summary>
    public static string Read(string name)
    {
        using var reader = new StreamReader(typeof(EmbeddedFile).Assembly.GetManifestResourceStream(name)!);
        return reader.ReadToEnd().ReplaceLineEndings("\n");
    }
}
