using System.Globalization;
using System.Text.RegularExpressions;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>Makes the steps of one edit out of lines as etcdctl reads them: conditions, then writes.</summary>
internal sealed partial class TransactionReader(KeyText text)
{
    /// <summary>Most steps that a replica takes in one edit. A longer transaction is refused.</summary>
    public const int StepsMax = 128;

    private const string Conditions = "Conditions are value(KEY) = VALUE, version(KEY) = NUMBER, exists(KEY) and "
        + "missing(KEY).";

    private const string Writes = "Writes are set KEY VALUE [-ttl SECONDS] and delete KEY; get KEY reads. "
        + "For topics there are publish TOPIC VALUE, cancel TOPIC TIMER and commit TOPIC CONSUMER FROM TO.";

    private readonly List<KeyEdit> _steps = [];
    private readonly List<TopicStep> _topicSteps = [];
    private ChorusException? _mistake;
    private long _lines;
    private long _emptyLines;

    /// <summary>The publishes and commits, which <see cref="Finish"/> leaves out.</summary>
    public IReadOnlyList<TopicStep> TopicSteps => _topicSteps;

    private int Count => _steps.Count + _topicSteps.Count;

    private bool HasWrites => _topicSteps.Count > 0
        || (_steps is [.., var last] && (last.Edit != KvEdit.Check || TransactionReads.IsRead(last)));

    /// <summary>Whether a line has the form of a condition. A call such as <c>get(a)</c> has not.</summary>
    public static bool IsCondition(string line) =>
        ConditionPattern().Match(line).Groups["name"].Value
            is "value" or "val" or "version" or "ver" or "mod" or "create" or "exists" or "missing";

    /// <summary>Whether a line begins like a write or a read.</summary>
    public static bool IsWrite(string line) =>
        line.Split([' ', '\t'], 2, StringSplitOptions.RemoveEmptyEntries)
            is ["set" or "put" or "delete" or "del" or "get" or "publish" or "cancel" or "commit", _];

    /// <summary>
    /// Takes a line. A mistake waits for <see cref="Finish"/>, so that a REPL does not run the lines behind it as
    /// commands without their conditions.
    /// </summary>
    public void Add(string line)
    {
        _lines++;
        try
        {
            if (_mistake is null)
                Read(line.Trim());
        }
        catch (ChorusException wrong)
        {
            _mistake = ChorusException.Usage(
                $"nothing was changed: line {_lines} of the transaction: {wrong.Message}", wrong.Cure);
        }
    }

    /// <summary>The steps for keys; at least one unless there are <see cref="TopicSteps"/>.</summary>
    /// <exception cref="ChorusException">A line was wrong, or there was none.</exception>
    public IReadOnlyList<KeyEdit> Finish() =>
        _mistake is not null ? throw _mistake
        : Count == 0 ? throw ChorusException.Usage("the transaction is empty", $"{Conditions} {Writes}")
        : _steps;

    private void Read(string line)
    {
        if (line.Length == 0)
            _emptyLines++;
        if (line is "" or ['#', ..])
            return;
        if (Count == StepsMax)
            throw ChorusException.Usage($"there are more than {StepsMax} conditions and writes", "Split it up.");
        if (ConditionPattern().Match(line) is { Success: true } match)
            _steps.Add(ReadCondition(match));
        else
            AddWrite(line);
        _emptyLines = 0;
    }

    private KeyEdit ReadCondition(Match match)
    {
        if (HasWrites)
            throw ChorusException.Usage("a condition follows a write", "Put all conditions first.");
        if (WordsOf(match.Groups["key"].Value) is not [string key])
            throw ChorusException.Usage("a condition needs one key in its brackets",
                "Quote a key that contains spaces.");
        var check = new KeyEdit(text.ReadKey(key), KvEdit.Check);
        return (match.Groups["name"].Value, match.Groups["sign"].Value, WordsOf(match.Groups["rest"].Value)) switch
        {
            ("exists", "", []) or ("version" or "ver" or "mod" or "create", ">" or "!=", ["0"]) =>
                check with { Presence = KvPresence.Present },
            ("missing", "", []) or ("version" or "ver" or "mod" or "create", "=" or "==", ["0"]) =>
                check with { Presence = KvPresence.Absent },
            ("value" or "val", "=" or "==", [string value]) => check with { Expected = text.Read(value, "value") },
            ("version" or "ver" or "mod", "=" or "==", [string number])
                when ulong.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out ulong version) =>
                check with { Version = version },
            _ => throw ChorusException.Usage(
                $"'{KeyText.Printable(match.Value)}' cannot be checked",
                    $"{Conditions} Quote text that contains spaces."),
        };
    }

    private void AddWrite(string line)
    {
        // Here etcdctl has its third section. To take it for the second would do the opposite of what was meant.
        if (_emptyLines > (HasWrites ? 0 : 1))
        {
            throw ChorusException.Usage(
                "an empty line starts a failure branch, which transactions do not support",
                "Remove the empty line, or run another command after condition_failed.");
        }
        List<string> words = WordsOf(line);
        if (TopicWords.Step(words, text) is { } step)
        {
            _topicSteps.Add(step);
            return;
        }
        _steps.Add(words switch
        {
            ["set" or "put", string key, string value] => Put(key, value),
            ["set" or "put", string key, string value, "-ttl", string seconds] =>
                Put(key, value) with { Lifetime = KeyText.ReadLifetime(seconds) },
            ["delete" or "del", string key] => new KeyEdit(text.ReadKey(key), KvEdit.Delete),
            ["get", string key] => Get(text.ReadKey(key)),
            _ => throw ChorusException.Usage(
                $"'{KeyText.Printable(line)}' is neither a condition nor a write",
                IsWrite(line)
                    ? $"Quote a key or value that is empty or contains spaces. {Writes}"
                    : $"{Conditions} {Writes} Each is one line, or one argument in quotes."),
        });
    }

    private KeyEdit Get(byte[] key) =>
        _steps.Exists(step => step.Edit != KvEdit.Check && step.Key.Span.SequenceEqual(key))
            ? throw ChorusException.Usage("get follows a write of its key", "Put it first: it shows the old value.")
            : new KeyEdit(key, KvEdit.Check);

    private KeyEdit Put(string key, string value) => new(text.ReadKey(key)) { Value = text.Read(value, "value") };

    private static List<string> WordsOf(string line) =>
        WordReader.TryRead(line, out List<string> words, out string? error)
            ? words
            : throw ChorusException.Usage(error);

    [GeneratedRegex(
        """^(?<name>[a-z]+)\((?<key>(?>"(?:\\.|[^"\\])*"|'[^']*'|[^"')])*)\)\s*(?<sign>[=!<>]=?)?(?<rest>.*)$""",
        RegexOptions.Singleline)]
    private static partial Regex ConditionPattern();
}
