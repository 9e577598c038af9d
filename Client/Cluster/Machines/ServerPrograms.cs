using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Finds the programs of Chorus, and packs them for a machine.</summary>
/// <param name="namedFolder">The value of -programs; empty to look beside this program and on the PATH.</param>
/// <param name="searchPath">The PATH.</param>
internal sealed class ServerPrograms(string namedFolder, string? searchPath)
{
    /// <summary>The file in a package that identifies its content.</summary>
    public const string FingerprintFile = ".fingerprint";

    private static readonly string[] Names =
        [ClusterPlan.Kvstore, ClusterPlan.DiskStorage, ClusterPlan.Logger, "Client", "Recovery"];

    /// <summary>The executable of a program.</summary>
    /// <exception cref="ChorusException">It is not installed.</exception>
    public string PathOf(string name) => Find(name) ?? throw ChorusException.Failed(
        "no_program",
        namedFolder.Length > 0 ? $"{name} is not in {namedFolder}" : $"{name} is neither beside Client nor on the PATH",
        namedFolder.Length > 0
            ? "Name the folder that holds the programs with -programs"
            : $"Put it where Client is, from the release archive or by dotnet tool install Chorus.Tools.{name}");

    /// <summary>A folder <c>bin</c> for another machine, with all programs that are installed here.</summary>
    /// <param name="required">The programs that must be in it.</param>
    public (string Fingerprint, FileArchive Files) Pack(IEnumerable<string> required)
    {
        foreach (string name in required.Where(name => FolderOf(PathOf(name), name) is null && !IsNative(PathOf(name))))
        {
            throw ChorusException.Failed(
                "no_program", $"cannot copy {PathOf(name)} to other machines: {name}.dll was not found",
                "Put the folder into which it was built or installed on the PATH");
        }
        var archive = new FileArchive();
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (string name in Names)
        {
            if (Find(name) is not { } executable)
                continue;
            if (FolderOf(executable, name) is { } folder)
            {
                foreach (string file in Directory.GetFiles(folder, "*", SearchOption.AllDirectories)
                    .Order(StringComparer.Ordinal))
                    Add($"lib/{name}/{Path.GetRelativePath(folder, file)}", file);
                archive.AddScript(name, EmbeddedFile.Read("portable.sh").Replace("PROGRAM", name));
            }
            else if (IsNative(executable))
            {
                Add(name, executable);
            }
        }
        string fingerprint = Convert.ToHexStringLower(hash.GetHashAndReset());
        archive.AddScript(FingerprintFile, fingerprint + "\n");
        return (fingerprint, archive);

        void Add(string entry, string file)
        {
            using FileStream content = File.OpenRead(file);
            hash.AppendData(Encoding.UTF8.GetBytes(entry));
            hash.AppendData(SHA256.HashData(content));
            archive.AddFile(entry, file);
        }
    }

    private string? Find(string name)
    {
        if (namedFolder.Length > 0)
            return ExternalProgram.FindIn([namedFolder], name);
        string own = AppContext.BaseDirectory;
        string[] build = [.. Path.TrimEndingDirectorySeparator(own).Split(Path.DirectorySeparatorChar).TakeLast(3)];
        string[] folders =
        [
            own, // the release archive and the container image
            Path.Combine(own, "..", name), // bin/lib of scripts/build
            Path.GetDirectoryName(Environment.ProcessPath) ?? own, // portable .NET tools
            own.Split("/.store/chorus.tools.")[0], // native .NET tools, which are links into that folder
            Path.Combine([own, "..", "..", "..", "..", name, .. build]), // dotnet build
        ];
        return ExternalProgram.FindIn(folders, name) ?? ExternalProgram.Find(name, searchPath);
    }

    // The launcher of .NET and the shim of a portable tool are ELF files too, but small ones.
    private static bool IsNative(string executable)
    {
        Span<byte> magic = stackalloc byte[4];
        using FileStream file = File.OpenRead(executable);
        return file.Length > 1 << 20 && magic[..file.Read(magic)].SequenceEqual("\u007fELF"u8);
    }

    // The folder with the assemblies that an executable runs. Those beside a native one are of an older version.
    private static string? FolderOf(string executable, string name)
    {
        if (IsNative(executable))
            return null;
        string beside = Path.GetDirectoryName(File.ResolveLinkTarget(executable, true)?.FullName ?? executable)!;
        string store = Path.Combine(beside, ".store", $"chorus.tools.{name.ToLowerInvariant()}");
        string[] candidates =
        [
            Path.Combine(beside, $"{name}.dll"),
            Path.Combine(beside, "lib", name, $"{name}.dll"),
            .. new[] { store, store + ".any" }.Where(Directory.Exists)
                .SelectMany(folder => Directory.GetFiles(folder, $"{name}.dll", SearchOption.AllDirectories)),
        ];
        return Path.GetDirectoryName(candidates.FirstOrDefault(File.Exists));
    }
}
