using System.Text.RegularExpressions;
using Chorus.Client.Commands;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Prompt;

/// <summary>What Tab does.</summary>
/// <param name="Text">Replaces what stands before the cursor.</param>
/// <param name="Choices">Words to list.</param>
/// <param name="Note">Why they are not all; null: they are.</param>
internal sealed record Completion(string Text, IReadOnlyList<string> Choices, string? Note = null);

/// <summary>Completes commands, and keys and topics that it asks the cluster for.</summary>
/// <param name="cluster">Has the keys.</param>
/// <param name="text">How they are written.</param>
/// <param name="patience">After this time it lists what it has found, and completes nothing.</param>
internal sealed partial class Completer(ClusterAccess cluster, KeyText text, TimeSpan patience)
{
    /// <summary>More keys are not listed.</summary>
    public const int ChoicesMax = 100;

    /// <summary>Completes the last word of a text.</summary>
    public async Task<Completion> CompleteAsync(string before, IEnumerable<string> commands)
    {
        string typed = before.TrimStart();
        if (typed.All(char.IsAsciiLetter))
        {
            string[] names =
                [.. commands.Where(name => name.StartsWith(typed, StringComparison.Ordinal)).Order()];
            string shared = names.DefaultIfEmpty(typed).Aggregate(Shared);
            string end = names is [[.., not '(']] ? " " : "";
            return new Completion(
                before + shared[typed.Length..] + end, names.Length > 1 && shared == typed ? names : []);
        }
        if (TopicPattern().Match(before) is { Success: true } topic)
            return await CompleteTopicAsync(before, topic.Groups["name"].Value).ConfigureAwait(false);
        string head = BeforeKeyPattern().Match(before).Value;
        return head.Length > 0 && OpenWord(before[head.Length..]) is { } prefix
            ? await CompleteKeyAsync(before, head, text.IsHex ? prefix.ToLowerInvariant() : prefix)
                .ConfigureAwait(false)
            : new Completion(before, []);
    }

    private async Task<Completion> CompleteTopicAsync(string before, string prefix)
    {
        using var limit = new CancellationTokenSource(patience);
        string[] names;
        try
        {
            IReadOnlyList<TopicInfo> found = await cluster.Topics.ListAsync(prefix, limit.Token).ConfigureAwait(false);
            names = [.. found.Select(topic => topic.Name)];
        }
        catch (Exception error) when (error is OperationCanceledException or ChorusClientException)
        {
            return new Completion(
                before, [],
                error is ChorusClientException known ? TopicErrors.Explain(known).Message : "the listing timed out");
        }
        string rest = names.DefaultIfEmpty(prefix).Aggregate(Shared)[prefix.Length..] + (names.Length == 1 ? " " : "");
        return rest.Length > 0 ? new Completion(before + rest, [])
            : new Completion(before, [.. names.Take(ChoicesMax)], names.Length > ChoicesMax ? "more match" : null);
    }

    private async Task<Completion> CompleteKeyAsync(string before, string head, string prefix)
    {
        var keys = new SortedSet<string>(StringComparer.Ordinal);
        string? shared = null;
        string? note = null;
        using var limit = new CancellationTokenSource(patience);
        try
        {
            byte[] bytes = text.Read(text.IsHex ? prefix[..(prefix.Length / 2 * 2)] : prefix, "key");
            await foreach (KvEntry entry in cluster.Queries(limit.Token)
                .ScanAsync(bytes, keysOnly: true).ConfigureAwait(false))
            {
                string key = text.IsHex ? text.Show(entry.Key.Span) : ByteText.Decode(entry.Key.Span);
                if (!key.StartsWith(prefix, StringComparison.Ordinal))
                    continue;
                shared = Shared(shared ?? key, key);
                if (keys.Add(key) && keys.Count > ChoicesMax)
                {
                    keys.Remove(keys.Max!);
                    note = "more keys match; ls shows all";
                }
            }
        }
        catch (Exception error) when (error is OperationCanceledException or ChorusException)
        {
            note = error is ChorusException ? error.Message : "the listing timed out; ls waits longer";
            return new Completion(before, [.. keys.Select(Quote)], note);
        }
        if (keys.Count == 1)
            return new Completion(head + Quote(keys.Min!) + (head.EndsWith('(') ? ") " : " "), []);
        return shared?.Length > prefix.Length
            ? new Completion(head + Quote(shared), [])
            : new Completion(before, [.. keys.Select(Quote)], note);
    }

    // What a text means if it is one word that may go on, perhaps within a quote. The dot stands for the rest of it.
    private static string? OpenWord(string typed)
    {
        foreach (string rest in (string[])[".", ".\"", ".'"])
        {
            if (WordReader.TryRead(typed + rest, out List<string> words, out _))
                return words is [string word] ? word[..^1] : null;
        }
        return null;
    }

    private static string Shared(string one, string other)
    {
        int length = one.AsSpan().CommonPrefixLength(other);
        return one[..(length > 0 && char.IsHighSurrogate(one[length - 1]) ? length - 1 : length)];
    }

    private static string Quote(string key) =>
        key.Any(letter => char.IsWhiteSpace(letter) || letter is '"' or '\'' or ')' or '\0')
            ? WordReader.Quote(key)
            : key;

    [GeneratedRegex(
        @"^\s*((get(\s+-prefix)?|set|put|delete|del|ls|keys|cas|incr)\s+|(value|version|exists|missing)\()")]
    private static partial Regex BeforeKeyPattern();

    [GeneratedRegex(@"^\s*(publish|subscribe|commit|topic\s+show|consumer\s+list)\s+(?<name>\S*)$")]
    private static partial Regex TopicPattern();
}
