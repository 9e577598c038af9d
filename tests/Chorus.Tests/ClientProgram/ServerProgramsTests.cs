using System.Formats.Tar;
using System.IO.Compression;
using Chorus.Client.Cluster;

namespace Chorus.Tests.ClientProgram;

/// <summary>What <c>Client cluster</c> copies to other machines.</summary>
public sealed class ServerProgramsTests : IDisposable
{
    private readonly DirectoryInfo _bin = Directory.CreateTempSubdirectory("chorus-programs");

    public void Dispose() => _bin.Delete(recursive: true);

    [Theory]
    [InlineData("lib/Kvstore/Kvstore.dll")]
    [InlineData("Kvstore.dll")]
    public void A_native_program_is_copied_without_the_assemblies_of_an_older_version(string older)
    {
        Add("Kvstore", 2 << 20);
        Add(older, 100);

        Assert.Equal(["Kvstore", ".fingerprint"], Packed());
    }

    [Theory]
    [InlineData("chorus.tools.kvstore")]
    [InlineData("chorus.tools.kvstore.any")]
    public void A_portable_tool_is_copied_with_its_assemblies(string package)
    {
        Add("Kvstore", 80 << 10);
        Add($".store/{package}/0.4.0/tools/Kvstore.dll", 100);

        Assert.Equal(["lib/Kvstore/Kvstore.dll", "Kvstore", ".fingerprint"], Packed());
    }

    private void Add(string name, int bytes)
    {
        string path = Path.Combine(_bin.FullName, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllBytes(path, [.. "\u007fELF"u8, .. new byte[bytes]]);
    }

    private List<string> Packed()
    {
        byte[] archive = new ServerPrograms(_bin.FullName, null).Pack(["Kvstore"]).Files.Bytes;
        using var tar = new TarReader(new GZipStream(new MemoryStream(archive), CompressionMode.Decompress));
        List<string> names = [];
        while (tar.GetNextEntry() is { } entry)
            names.Add(entry.Name);
        return names;
    }
}
