using System.Globalization;
using Chorus.Client.Commands;

namespace Chorus.Client.Prompt;

/// <summary>
/// Draws a line in one row, which scrolls sideways. It never asks the terminal for its cursor, and text that only grows
/// is only echoed, so that a script at a pseudo-terminal sees what it would see without an editor.
/// </summary>
internal sealed class LineView(TextWriter output, Func<int> columns, string prompt)
{
    private const int ColumnsDefault = 80;
    private const char FirstWideLetter = '\u1100';

    private string _left = "";
    private string _right = "";

    private int Columns => columns() is > 0 and var known ? known : ColumnsDefault;

    /// <summary>Writes the prompt.</summary>
    public void Begin()
    {
        (_left, _right) = ("", "");
        output.Write(prompt);
    }

    /// <summary>Shows as much as fits of what stands before and behind the cursor.</summary>
    public void Draw(string before, string behind)
    {
        int room = Math.Max(2, Columns - prompt.Length - 1);
        List<string> ahead = LettersOf(behind[..Math.Min(behind.Length, room * 2)]);
        List<string> back = LettersOf(before[Math.Max(0, before.Length - (room * 2))..]);
        back.Reverse();
        back = Fit(back, room - Math.Min(ahead.Sum(WidthOf), room / 4));
        back.Reverse();
        Write(string.Concat(back), string.Concat(Fit(ahead, room - back.Sum(WidthOf))));
    }

    /// <summary>Leaves the whole line on the screen, and goes to the next row.</summary>
    public void End(string line)
    {
        Write(KeyText.Printable(line), "");
        output.Write('\n');
    }

    /// <summary>Prints words in columns.</summary>
    public void List(IEnumerable<string> words)
    {
        string[] shown = [.. words.Select(KeyText.Printable)];
        int width = shown.Select(word => word.Length).DefaultIfEmpty().Max() + 2;
        foreach (string[] row in shown.Chunk(Math.Max(1, Columns / width)))
            output.Write(string.Concat(row.Select(word => word.PadRight(width))).TrimEnd() + "\n");
    }

    /// <summary>Clears the screen.</summary>
    public void Clear()
    {
        output.Write("\e[H\e[2J");
        Begin();
    }

    // Writing the left part again places the cursor, however wide the terminal draws its letters.
    private void Write(string left, string right)
    {
        string home = $"\r\e[{prompt.Length}C";
        output.Write(right.Length + _right.Length == 0 && left.StartsWith(_left, StringComparison.Ordinal)
            ? left[_left.Length..]
            : $"{home}\e[K{left}{right}{(right.Length > 0 ? home + left : "")}");
        (_left, _right) = (left, right);
    }

    private static List<string> Fit(List<string> letters, int room) =>
        [.. letters.TakeWhile(letter => (room -= WidthOf(letter)) >= 0)];

    // Rather too wide: then the row scrolls early, but never wraps.
    private static int WidthOf(string letter) =>
        letter.EnumerateRunes().Sum(one => one.Value < FirstWideLetter ? 1 : 2);

    private static List<string> LettersOf(string text)
    {
        string shown = KeyText.Printable(text);
        return [.. StringInfo.ParseCombiningCharacters(shown).Select(at => StringInfo.GetNextTextElement(shown, at))];
    }
}
