using System.Buffers.Text;

namespace Chorus.Doors;

/// <summary>The words of a line, with one or more spaces between them.</summary>
internal readonly struct Words
{
    private readonly List<ReadOnlyMemory<byte>> _all;

    private Words(List<ReadOnlyMemory<byte>> all) => _all = all;

    /// <summary>How many there are.</summary>
    public int Count => _all.Count;

    /// <summary>Whether it begins a request of HTTP. Any web page can have a browser send one, with any body.</summary>
    public bool IsHttp => Count > 2 && this[Count - 1].StartsWith("HTTP/"u8);

    /// <summary>A word; empty where there is none.</summary>
    public ReadOnlySpan<byte> this[int place] => place < _all.Count ? _all[place].Span : default;

    /// <summary>Splits a line; the words are parts of it.</summary>
    public static Words Of(ReadOnlyMemory<byte> line)
    {
        List<ReadOnlyMemory<byte>> words = [];
        while (true)
        {
            int begin = line.Span.IndexOfAnyExcept((byte)' ');
            if (begin < 0)
                return new Words(words);
            line = line[begin..];
            int end = line.Span.IndexOf((byte)' ');
            words.Add(end < 0 ? line : line[..end]);
            if (end < 0)
                return new Words(words);
            line = line[end..];
        }
    }

    /// <summary>A word that exists, as a part of the line.</summary>
    public ReadOnlyMemory<byte> MemoryOf(int place) => _all[place];

    /// <summary>A copy of a word, to be kept.</summary>
    public byte[] Copy(int place) => this[place].ToArray();

    /// <summary>Whether the last word is some text.</summary>
    public bool EndsWith(ReadOnlySpan<byte> text) => Count > 0 && this[Count - 1].SequenceEqual(text);

    /// <summary>Reads a word as a number without a sign.</summary>
    public bool TryNumber(int place, out ulong number) => TryNumber(this[place], out number);

    /// <summary>Reads a word as a number, perhaps with a sign.</summary>
    public bool TrySigned(int place, out long number) =>
        Utf8Parser.TryParse(this[place], out number, out int length) && length == this[place].Length;

    /// <summary>Reads digits, and nothing else.</summary>
    public static bool TryNumber(ReadOnlySpan<byte> text, out ulong number) =>
        Utf8Parser.TryParse(text, out number, out int length) && length == text.Length && text[0] != (byte)'+';
}
