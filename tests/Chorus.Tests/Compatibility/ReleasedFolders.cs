using System.Formats.Tar;
using System.IO.Compression;
using Chorus.Tests.House;
using Chorus.Tests.Log;

namespace Chorus.Tests.Compatibility;

/// <summary>Unpacks the archives in <c>stored/releases</c>, each when it is first needed.</summary>
public sealed class ReleasedFolders : IDisposable
{
    private static readonly string Root = Path.Combine(
        Repository.Root, "tests", "Chorus.Tests", "Compatibility", "stored", "releases");

    private readonly TemporaryDirectory _folder = new();

    /// <summary>The directory of an archive.</summary>
    public string PathOf(string name)
    {
        string path = Path.Combine(_folder.Path, name);
        if (Directory.Exists(path))
            return path;
        Directory.CreateDirectory(path);
        using var tar = new BrotliStream(
            File.OpenRead(Path.Combine(Root, $"{name}.tar.br")), CompressionMode.Decompress);
        TarFile.ExtractToDirectory(tar, path, overwriteFiles: false);
        return path;
    }

    public void Dispose() => _folder.Dispose();
}
