using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Quoting as in a POSIX shell, without any expansion.</summary>
internal static class ShellWords
{
    public static string Join(IEnumerable<string> words) => string.Join(' ', words.Select(ShellWord.Quoted));

    /// <summary>Splits a text into lines of words, leaving out comments and empty lines.</summary>
    /// <exception cref="FormatException">A quote is not closed.</exception>
    public static List<List<string>> Split(string text)
    {
        List<List<string>> lines = [[]];
        StringBuilder? word = null;
        text += "\n";
        for (int at = 0; at < text.Length; at++)
        {
            char next = text[at];
            if (next is '\'' or '"')
            {
                int end = text.IndexOf(next, at + 1);
                if (end < 0)
                    throw new FormatException("a quote is not closed");
                (word ??= new()).Append(text, at + 1, end - at - 1);
                at = end;
            }
            else if (next == '#' && word is null)
            {
                at = text.IndexOf('\n', at) - 1;
            }
            else if (char.IsWhiteSpace(next))
            {
                if (word is not null)
                    lines[^1].Add(word.ToString());
                word = null;
                if (next == '\n')
                    lines.Add([]);
            }
            else
            {
                (word ??= new()).Append(next == '\\' && at + 2 < text.Length ? text[++at] : next);
            }
        }
        return [.. lines.Where(line => line.Count > 0)];
    }
}
