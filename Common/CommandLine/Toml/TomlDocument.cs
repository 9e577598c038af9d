using Chorus.Common.Messaging;

namespace Chorus.Common.Toml;

/// <summary>A document in TOML 1.0, read completely, with the place of every key and value.</summary>
internal sealed class TomlDocument
{
    /// <summary>Longest file that is read, in bytes: a configuration, not a data set.</summary>
    public const int FileBytesMax = 16 << 20;

    private TomlDocument(string file, TomlTable root)
    {
        File = file;
        Root = root;
    }

    /// <summary>The file as the user named it.</summary>
    public string File { get; }

    /// <summary>The table at the top.</summary>
    public TomlTable Root { get; }

    /// <summary>Reads a file.</summary>
    /// <exception cref="TomlException">It is not TOML.</exception>
    /// <exception cref="IOException">It cannot be read.</exception>
    public static TomlDocument Load(string path)
    {
        if (new FileInfo(path).Length > FileBytesMax)
            throw new TomlException(path, new TomlPosition(1, 1), $"the file has more than {FileBytesMax} bytes");
        return Parse(System.IO.File.ReadAllBytes(path), path);
    }

    /// <summary>Reads a document from memory.</summary>
    /// <param name="utf8">The bytes of the file: UTF-8, or what its byte order mark says.</param>
    /// <param name="file">Its name, for errors.</param>
    /// <exception cref="TomlException">It is not TOML.</exception>
    public static TomlDocument Parse(ReadOnlySpan<byte> utf8, string file)
    {
        string text = UserText.Decode(utf8.ToArray());
        int invalid = UserText.IndexOfInvalid(text);
        if (invalid < 0)
            return Parse(text, file);
        ReadOnlySpan<char> sound = text.AsSpan(..invalid);
        var position = new TomlPosition(1 + sound.Count('\n'), invalid - sound.LastIndexOf('\n'));
        throw new TomlException(file, position, "the file is not UTF-8; save it in that encoding");
    }

    /// <summary>Reads a document from a text.</summary>
    /// <param name="text">The text, without a byte order mark.</param>
    /// <param name="file">Its name, for errors.</param>
    /// <exception cref="TomlException">It is not TOML.</exception>
    public static TomlDocument Parse(string text, string file) => new(file, new TomlTree(file, text).Read());
}
