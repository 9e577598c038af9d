using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Client.Prompt;

/// <summary>Reads one line from a terminal, with the keys of a shell.</summary>
/// <param name="keyboard">The terminal.</param>
/// <param name="view">Shows the line.</param>
/// <param name="history">Earlier lines, oldest first.</param>
/// <param name="complete">Completes what stands before the cursor.</param>
internal sealed class LineEditor(
    Keyboard keyboard, LineView view, IReadOnlyList<string> history, Func<string, Task<Completion>> complete)
{
    // Earlier lines as they were edited, and the new one.
    private readonly string[] _drafts = [.. history, ""];
    private readonly StringBuilder _before = new();
    private string _behind = "";
    private int _draft = history.Count;

    private string Line => _before + _behind;

    /// <summary>Blocks until Enter. Returns null at the end of input.</summary>
    public async Task<string?> ReadAsync()
    {
        // The first question switches the terminal's own echo off, which must happen before the prompt shows.
        keyboard.HasMore();
        view.Begin();
        int tabs = 0;
        while (true)
        {
            ConsoleKeyInfo key = keyboard.Read();
            if (key.KeyChar == '\t')
                tabs++;
            else
            {
                // Tabs with text right behind them were pasted, and are text.
                _before.Append('\t', tabs);
                tabs = 0;
                bool isEnd = key.KeyChar == '\u0004' && Line.Length == 0;
                if (isEnd || key.KeyChar is '\r' or '\n')
                {
                    view.End(Line);
                    return isEnd ? null : Line;
                }
                Press(key);
            }
            if (keyboard.HasMore())
                continue;
            if (tabs > 0)
                Apply(await complete(_before.ToString()).ConfigureAwait(false));
            tabs = 0;
            view.Draw(_before.ToString(), _behind);
        }
    }

    private void Press(ConsoleKeyInfo key)
    {
        const ConsoleModifiers Control = ConsoleModifiers.Control;
        const ConsoleModifiers Alt = ConsoleModifiers.Alt;
        Action action = (key.Key, key.Modifiers) switch
        {
            (ConsoleKey.LeftArrow, Control or Alt) or (ConsoleKey.B, Alt) => () => MoveTo(WordBegin()),
            (ConsoleKey.RightArrow, Control or Alt) or (ConsoleKey.F, Alt) => () => MoveTo(WordEnd()),
            (ConsoleKey.LeftArrow, _) or (ConsoleKey.B, Control) => () => MoveTo(LetterBegin()),
            (ConsoleKey.RightArrow, _) or (ConsoleKey.F, Control) => () => MoveTo(_before.Length + LetterLength()),
            (ConsoleKey.Home, _) or (ConsoleKey.A, Control) => () => MoveTo(0),
            (ConsoleKey.End, _) or (ConsoleKey.E, Control) => () => MoveTo(Line.Length),
            (ConsoleKey.UpArrow, _) or (ConsoleKey.P, Control) => () => Recall(_draft - 1),
            (ConsoleKey.DownArrow, _) or (ConsoleKey.N, Control) => () => Recall(_draft + 1),
            (ConsoleKey.Backspace, Alt) or (ConsoleKey.W, Control) => () => _before.Length = WordBegin(),
            (ConsoleKey.Backspace, _) => () => _before.Length = LetterBegin(),
            (ConsoleKey.Delete, _) or (ConsoleKey.D, Control) => () => _behind = _behind[LetterLength()..],
            (ConsoleKey.U, Control) => () => _before.Clear(),
            (ConsoleKey.K, Control) => () => _behind = "",
            (ConsoleKey.L, Control) => view.Clear,
            _ => () => Insert(key),
        };
        action();
    }

    // .NET replaces bytes that are no UTF-8. They are marked, so that no other key is written than the one typed.
    private void Insert(ConsoleKeyInfo key)
    {
        if (!char.IsControl(key.KeyChar) && !key.Modifiers.HasFlag(ConsoleModifiers.Alt))
            _before.Append(key.KeyChar == '\ufffd' ? ByteText.Lost : key.KeyChar);
    }

    private void Apply(Completion completion)
    {
        _before.Clear().Append(completion.Text);
        if (completion is { Choices: [], Note: null })
            return;
        view.End(Line);
        view.List(completion.Choices);
        if (completion.Note is { } note)
            view.List([$"({note})"]);
        view.Begin();
    }

    private void Recall(int draft)
    {
        _drafts[_draft] = Line;
        _draft = Math.Clamp(draft, 0, _drafts.Length - 1);
        _before.Clear().Append(_drafts[_draft]);
        _behind = "";
    }

    private void MoveTo(int place)
    {
        string line = Line;
        _before.Clear().Append(line, 0, place);
        _behind = line[place..];
    }

    private int LetterBegin() => StringInfo.ParseCombiningCharacters(_before.ToString()).LastOrDefault();

    private int LetterLength() => StringInfo.GetNextTextElementLength(_behind);

    private int WordBegin() => _before.ToString().TrimEnd().LastIndexOf(' ') + 1;

    private int WordEnd() => _before.Length + (_behind + " ").IndexOf(' ', _behind.Length - _behind.TrimStart().Length);
}
