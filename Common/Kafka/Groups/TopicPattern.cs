using System.Diagnostics;
using System.Text.RegularExpressions;

namespace Chorus.Kafka.Groups;

/// <summary>A regular expression by which a member subscribes. It matches whole names. Thread-safe.</summary>
/// <remarks>Kafka uses RE2. .NET's engine without backtracking reads nearly the same syntax.</remarks>
internal sealed class TopicPattern
{
    /// <summary>Most characters of a pattern.</summary>
    public const int LengthMax = 1024;

    // Matching takes linear time, but a large automaton can make each character expensive.
    private static readonly TimeSpan MatchTimeMax = TimeSpan.FromSeconds(2);

    private readonly Regex? _regex;
    private readonly Lock _lock = new();
    private ICollection<string> _names = [];
    private string[] _matches = [];

    public TopicPattern(string text)
    {
        Text = text;
        if (text.Length > LengthMax)
        {
            Problem = $"the pattern has {text.Length} characters, and may have {LengthMax}; shorten it, or name topics";
            return;
        }
        if (HasNestedClass(text))
        {
            Problem = "the pattern has a class within a class, such as [[:alpha:]]; write ranges, such as [a-zA-Z]";
            return;
        }
        try
        {
            // Parsed alone first, because the group around it would hide unbalanced parentheses.
            _ = new Regex(text, RegexOptions.None, MatchTimeMax);
            const RegexOptions Options = RegexOptions.NonBacktracking | RegexOptions.CultureInvariant;
            _regex = new Regex($@"\A(?:{text})\z", Options, MatchTimeMax);
        }
        catch (RegexParseException error)
        {
            Problem = $"the pattern is not a valid regular expression, or has unsupported syntax ({error.Error}); "
                + @"correct it, and avoid \Q, \p and named groups";
        }
        catch (NotSupportedException)
        {
            Problem = "the pattern cannot be matched in linear time; remove lookarounds, backreferences and large "
                + "repetition counts";
        }
    }

    public string Text { get; }

    /// <summary>Why it is refused, with the fix; null if it can be used. Matching may set it.</summary>
    public string? Problem { get; private set; }

    /// <summary>The names that match. Only those that the last listing lacked are matched anew.</summary>
    public string[] Match(ICollection<string> names)
    {
        lock (_lock)
        {
            if (ReferenceEquals(names, _names))
                return _matches;
            string[] added = Filter(names.Where(name => !_names.Contains(name)));
            _matches = [.. _matches.Where(names.Contains), .. added];
            _names = names;
            return _matches;
        }
    }

    /// <summary>The same without keeping the result. It is empty if there is a <see cref="Problem"/>.</summary>
    public string[] Filter(IEnumerable<string> names)
    {
        long start = Stopwatch.GetTimestamp();
        bool IsMatch(string name) => Stopwatch.GetElapsedTime(start) < MatchTimeMax
            ? _regex!.IsMatch(name)
            : throw new RegexMatchTimeoutException();
        try
        {
            return Problem is null ? [.. names.Where(IsMatch)] : [];
        }
        catch (RegexMatchTimeoutException)
        {
            Problem = $"matching the pattern takes more than {MatchTimeMax.Seconds} s; simplify it, or name topics";
            return [];
        }
    }

    // .NET reads [[:alpha:]] and [a-z-[b]] differently from RE2. No topic has a bracket in its name.
    private static bool HasNestedClass(string text)
    {
        bool isInClass = false;
        for (int i = 0; i < text.Length; i++)
        {
            if (text[i] == '[' && isInClass)
                return true;
            if (text[i] == '\\')
                i++;
            else if (text[i] is '[' or ']')
                isInClass = text[i] == '[';
        }
        return false;
    }
}
